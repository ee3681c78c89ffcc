/*
 * A model of one client that is blocked on a list, for the Spin model checker.
 * docs/design/blocking.md explains the protocol, and check.py runs the model.
 *
 * The log is that of log_groups.pml, reduced to one open entry that commits or is discarded at a
 * change of leader. Other clients push two elements, and pop without blocking. Messages may be lost,
 * and the client's timeout may pass at any moment. Its node and connection stay alive.
 *
 * The model asserts these properties:
 *   - The client's command pops at most one element.
 *   - The client gets every element that is popped for it.
 *   - No LPOP overtakes the client while it has its place.
 *
 * Defining WITHOUT as the number of a rule removes that rule.
 */
#define SERVED_IN_PUSH 1    /* No other command runs between a push and the waiting client's pop. */
#define RETRY_FINDS_REPLY 2 /* A leader answers a retry from the reply in the log. */
#define REPLY_KEPT 3        /* The reply stays in the log until the client's node has it. */
#define NODE_KEEPS_ASKING 4 /* The node never gives up on a request that may have reached a leader. */
#define STOP_AT_LEADER 5    /* After a timeout, only the leader ends the wait. */
#define NULL_CONFIRMED 6    /* A leader answers null only after it has confirmed its term. */

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(number) (WITHOUT != number)

#ifndef ELECTIONS
#define ELECTIONS 2
#endif

/* The state after a prefix of the log. */
typedef Prefix {
  byte length;
  byte served;   /* The elements that were popped for the blocked client. */
  bit has_reply; /* The log holds the reply to such a pop. */
}
Prefix committed, working;

bit is_placed;    /* The leader has the client's request. */
bit is_at_former; /* A deposed leader has it, and does not know of the election. */
bit was_sent, is_stopping, is_answered, got_element;
byte pushes, elections;

inline copy(to, from) {
  to.length = from.length; to.served = from.served; to.has_reply = from.has_reply
}

inline serve() {
  if
  :: is_placed && working.length > 0 ->
    working.length--; working.served++; working.has_reply = 1; is_placed = 0
  :: else
  fi
}

active proctype group() {
end:
  do
  :: atomic {
    if
    /* The request, or a retry, reaches the leader. */
    :: d_step {
      !is_answered ->
      was_sent = 1;
      if
      :: working.has_reply && RULE(RETRY_FINDS_REPLY)
      :: else -> is_placed = 1; serve()
      fi
    }
    :: d_step {
      pushes < 2 ->
      pushes++;
      working.length++;
      if :: RULE(SERVED_IN_PUSH) -> serve() :: else fi
    }
    :: d_step { !RULE(SERVED_IN_PUSH) -> serve() }
    /* Another client's LPOP. */
    :: d_step { working.length > 0 -> assert(!is_placed); working.length-- }
    :: d_step { copy(committed, working) }
    /* A new leader lacks the open entry. One that has adopted it commits it, as in the step above. */
    :: d_step {
      elections < ELECTIONS ->
      elections++;
      copy(working, committed);
      is_at_former = is_at_former | is_placed;
      is_placed = 0
    }
    /* The log is truncated. */
    :: d_step {
      committed.has_reply && (got_element || !RULE(REPLY_KEPT)) ->
      committed.has_reply = 0;
      working.has_reply = 0
    }
    /* The committed reply reaches the client. */
    :: d_step { committed.has_reply && !is_answered -> is_answered = 1; got_element = 1 }
    /* The client's timeout passes. */
    :: d_step {
      !is_answered ->
      is_stopping = 1;
      is_answered = !was_sent || !RULE(STOP_AT_LEADER)
    }
    /* A leader ends the wait, and answers null. */
    :: d_step { is_stopping && is_placed -> is_placed = 0; is_answered = 1 }
    :: d_step { is_stopping && is_at_former && !RULE(NULL_CONFIRMED) -> is_answered = 1 }
    /* The node finds no leader, and answers NOQUORUM. */
    :: d_step { was_sent && !RULE(NODE_KEEPS_ASKING) -> is_answered = 1 }
    fi;
    assert(committed.served <= 1);
    assert(!is_answered || committed.served == got_element)
  }
  od
}
