/*
 * A model of one key while its partition is transferred between two log groups, for the Spin model
 * checker. docs/design/leader.md explains the protocol, and check.py runs the model.
 *
 * Three replicas store the key and both logs. An atomic command reads the key at the leader and
 * writes it through the log. A DPUT bypasses the log. A GET reads a quorum, or the leader. Any step
 * may happen at any time or never, which covers lost and delayed messages, pauses and crashes.
 *
 * A write is a bit, and a version of the key is the set of writes that it reflects. Merging is
 * their union. check_reads() and check_commands() assert these properties:
 *   - A command or a read at the leader sees every write that was acknowledged before it began.
 *   - Of two committed atomic commands, one has seen the other.
 *   - A GET sees every acknowledged write. So does a GET of one replica if all replicas stored it.
 *     A command counts as acknowledged once it commits, so GETs of commands are linearizable.
 *
 * Defining WITHOUT as the number of a rule removes that rule.
 */
#define OLD_TERMS_REFUSED 1    /* A replica rejects the leaders of earlier terms. */
#define LATEST_LOG_ADOPTED 2   /* A new leader adopts the latest log of a majority. */
#define LEADER_MERGES 3        /* A leader first merges the key from a majority. */
#define RESTART_ENDS_TERM 4    /* A leader does not resume its term after a restart. */
#define REQUEST_AWAITS_REPORT 5 /* A request runs after a follower's report, or runs in trust. */
#define GET_AWAITS_LOG 6       /* A replica delays a GET while it has an unapplied entry. */
#define DROP_AFTER_APPLY 7     /* An entry is dropped only when a majority has applied it. */
#define EPOCH_ENDS_TERM 8      /* A replica rejects the leaders of earlier configurations. */
#define SOURCE_STOPS 9         /* A leader executes nothing on a partition that has left. */
#define RELEASE_WHEN_DRAINED 10 /* A source releases only after it has dropped all entries. */
#define TARGET_AWAITS_RELEASE 11 /* The target executes nothing before the release. */
#define GET_CONSULTS_SOURCE 12 /* During a transfer, a GET also waits for the source's entries. */
#define END_AFTER_RELEASE 13   /* The configuration drops a source only after its release. */
#define MISSED_TRANSFER_MARKED 14 /* A replica that missed the release verifies its reads. */
#define LOST_REPLICA_ABSTAINS 15 /* A replica that lost its data does not count until it is back. */
#define MOVE_COPIES 16         /* The replica that a move adds copies the key and the logs first. */
#define PUT_SENT_AGAIN 17      /* A DPUT whose replicas report different terms is sent again. */
#define NEW_LIST_MERGED 18     /* A leader merges again when it meets an unknown list of DPUTs. */
#define NAMED_PUT_KEPT 19      /* A leader checks a key for each request until it has the named DPUT. */
#define FOLLOWER_OBJECTS 20    /* A follower with an unreported DPUT refuses what ran in trust. */
#define TRUST_RETRACTED 21     /* A resigning leader discards the entries that ran in trust. */

#ifndef WITHOUT
#define WITHOUT 0
#endif
#define RULE(number) (WITHOUT != number)

/* The bounds of the search. check.py varies them. */
#ifndef ELECTIONS
#define ELECTIONS 3
#endif
#ifndef COMMANDS
#define COMMANDS 2
#endif
#ifndef SMALL_READS
#define SMALL_READS 0 /* Whether to check the reads of one replica. */
#endif
#ifndef PUTS
#define PUTS 0 /* Whether there is a DPUT, and requests that arrive and run in separate steps. */
#endif
#ifndef TRUST
#define TRUST 0 /* Whether a leader may run requests before a follower has reported. */
#endif
#ifndef RESTARTS
#define RESTARTS 0
#endif
#ifndef LOSSES
#define LOSSES 0
#endif
#ifndef MOVES
#define MOVES 0
#endif
#ifndef LAST_CONFIG
#define LAST_CONFIG FINISHED
#endif

#define A 0 /* The source. */
#define B 1 /* The target. */
/* The configurations. Each has its own epoch. */
#define BEFORE 0
#define DURING 1
#define FINISHED 2
#define PUT_BIT 4 /* The two atomic commands are the bits 1 and 2. */

/*
 * One replica's copy of one log. `last_term` is the term of its last entry, which may be the empty
 * one that starts a term. Of the entries, only their writes matter: `held` are those still in the
 * log. A leader sends its whole log in one step.
 */
typedef Log {
  byte promise;
  byte last_term;
  byte length;    /* The number of writes in the last term. */
  byte held;
  bit leads;
  bit established; /* An entry of the leader's term has committed. */
  bit released;
}
typedef Replica {
  Log log[2];
  byte config;
  byte store;
  byte view;  /* The leader's state of the key, including its uncommitted writes. */
  bit merged;
  bit marked; /* It may lack writes that it has acknowledged, so it verifies its reads. */
  bit lost;
  bit named;   /* Its list of direct writes has the DPUT. */
  bit adopted; /* Its leader knows that list. */
  bit missed;  /* A follower has named the DPUT to this leader. */
  byte trusted; /* The uncommitted commands that this leader has run in trust. */
}
Replica node[3];

byte config;     /* The latest configuration. */
byte last_term;
byte elections, restarts, losses, moves;
bit reported;    /* Some replica has reported the release. */

/* The DPUT's coordinator. */
byte put_acks;   /* A bit for each replica that has stored the DPUT in this round. */
byte put_first;  /* The bit of the coordinator, which stores it first. */
byte put_term, put_config;
bit put_spans_terms, put_was_sent_again;

/* The one request that waits at a leader. */
byte waiting;    /* The leader's number plus one, or 0. */
bit has_report, is_checked;
bit has_read;    /* It has read in trust, and awaits the confirmation of its leader's term. */
bit has_missed;  /* That read has missed a write. */

/* These only serve the properties. */
byte owed;       /* The writes that were acknowledged when the waiting request arrived. */
byte begun;      /* The writes that have begun. */
byte acked;      /* The writes that were acknowledged. */
byte acked_by_all;
byte stale;      /* The atomic commands that missed an acknowledged write. */
bit in_order;    /* The second atomic command has seen the first. */
byte decided;    /* The committed atomic commands. */

#define L(r) node[r].log[g]
#define OWNS(r) (g == (node[r].config == BEFORE -> A : B))
#define EXISTS(r) (g == B && node[r].config != BEFORE || g == A && node[r].config != FINISHED)
#define COUNTS(r) (!node[r].lost || !RULE(LOST_REPLICA_ABSTAINS))
#define SAME_EPOCH(r, s) (node[r].config == node[s].config || !RULE(EPOCH_ENDS_TERM))
#define HAS_LOG_OF(s, r) (L(s).last_term == L(r).last_term && L(s).length >= L(r).length)
#define SOURCE_RELEASED(r) \
  (node[r].config != DURING || node[r].log[A].released || !RULE(TARGET_AWAITS_RELEASE))
#define SERVES(r) \
  (L(r).leads && L(r).established && !node[r].lost && \
   (OWNS(r) && SOURCE_RELEASED(r) || g == A && !RULE(SOURCE_STOPS)))
/* What a read returns. An entry that it waits for counts, because it is applied if it commits. */
#define AWAITED(r, g) (RULE(GET_AWAITS_LOG) -> node[r].log[g].held : 0)
#define READ(r) \
  (node[r].store | AWAITED(r, B) | \
   (node[r].config == BEFORE || node[r].config == DURING && RULE(GET_CONSULTS_SOURCE) \
    -> AWAITED(r, A) : 0))

#define FOLLOWS(s, r) (L(s).promise == L(r).promise && SAME_EPOCH(r, s) && COUNTS(s))
#define OBJECTS(s) ((node[s].named || !node[s].adopted) && RULE(FOLLOWER_OBJECTS))
#define SEES(r) (node[r].store | node[r].view)
#define MAY_RUN(r) \
  (SERVES(r) && node[r].merged && waiting == r + 1 && !has_read && \
   (has_report || TRUST || !RULE(REQUEST_AWAITS_REPORT)) && \
   (!node[r].missed || is_checked || (node[r].store & PUT_BIT)))

inline end_request() {
  waiting = 0; owed = 0; has_report = 0; is_checked = 0; has_read = 0; has_missed = 0
}

/* The replica r begins a term or a life, with an empty list of direct writes. */
inline start_list(r) {
  node[r].named = 0;
  node[r].adopted = 0;
  node[r].missed = 0;
  node[r].trusted = 0;
  if :: waiting == r + 1 -> end_request() :: else fi
}

/* Each log has a list of its own. Only that of the key's log is modelled. */
inline start_term(r) {
  if :: OWNS(r) -> start_list(r) :: else fi
}

inline resign(r) {
  if
  :: node[r].trusted != 0 && RULE(TRUST_RETRACTED) ->
    L(r).held = L(r).held & ~node[r].trusted;
    L(r).length = L(r).length - (node[r].trusted == 3 -> 2 : 1)
  :: else
  fi;
  if :: L(r).leads -> start_term(r) :: else fi;
  L(r).leads = 0;
  L(r).established = 0;
  if
  :: OWNS(r) || !RULE(SOURCE_STOPS) -> node[r].view = 0; node[r].merged = 0
  :: else
  fi
}

/* The replica `to` takes the log of `from`. It skips what `from` has dropped. */
inline copy_log(to, from) {
  if
  :: (L(to).held & ~L(from).held & ~node[to].store) != 0 -> node[to].marked = SMALL_READS
  :: else
  fi;
  L(to).last_term = L(from).last_term;
  L(to).length = L(from).length;
  L(to).held = L(from).held
}

inline check_reads(r, s) {
  assert(node[r].config != node[s].config || node[r].lost || node[s].lost ||
         (acked & ~(READ(r) | READ(s))) == 0);
  assert(node[r].marked || node[r].lost || node[r].config != config ||
         (acked_by_all & ~READ(r)) == 0)
}

inline check_commands() {
  assert((decided & stale) == 0);
  assert(decided != 3 || in_order)
}

inline forget(r) {
  start_list(r);
  if :: put_first == 1 << r -> put_acks = 0; put_first = 0 :: else fi;
  g = 0;
  do
  :: g < 2 -> L(r).leads = 0; L(r).established = 0; L(r).released = 0; g++
  :: else -> break
  od;
  node[r].view = 0;
  node[r].merged = 0
}

inline wipe(r) {
  forget(r);
  g = 0;
  do
  :: g < 2 -> L(r).promise = 0; L(r).last_term = 0; L(r).length = 0; L(r).held = 0; g++
  :: else -> break
  od;
  node[r].store = 0;
  put_acks = put_acks & ~(1 << r);
  node[r].marked = 0
}

/* The replica r copies the key from both others, and catches up with the later of their logs. */
inline bootstrap(r, s, t) {
  node[r].store = node[r].store | node[s].store | node[t].store;
  g = 0;
  do
  :: g < 2 ->
    if
    :: L(s).last_term > L(t).last_term || HAS_LOG_OF(s, t) -> copy_log(r, s)
    :: else -> copy_log(r, t)
    fi;
    L(r).promise = (L(s).promise > L(t).promise -> L(s).promise : L(t).promise);
    g++
  :: else -> break
  od;
  node[r].marked = SMALL_READS;
  node[r].lost = 0
}

active proctype cluster() {
  byte r, s, t, g, bit_of;
end:
  do
  :: atomic {
    /* Choose a replica, a peer and a log, and then one step. */
    if :: r = 0 :: r = 1 :: r = 2 fi;
    if :: s = (r + 1) % 3 :: s = (r + 2) % 3 fi;
    t = 3 - r - s;
    if :: g = A :: g = B fi;
    if
    /* r wins an election with the vote of s. By symmetry, one first election stands for all. */
    :: d_step {
      elections < ELECTIONS && EXISTS(r) && node[r].config == node[s].config &&
      COUNTS(r) && COUNTS(s) && (elections > 0 || r == 0 && s == 1) ->
      elections++;
      last_term++;
      resign(r);
      resign(s);
      start_term(r);
      start_term(s);
      if
      :: RULE(LATEST_LOG_ADOPTED) &&
         (L(s).last_term > L(r).last_term || HAS_LOG_OF(s, r)) -> copy_log(r, s)
      :: else
      fi;
      L(r).promise = last_term;
      L(s).promise = last_term;
      L(r).last_term = last_term;
      L(r).length = 0;
      L(r).leads = 1
    }
    /* The leader r sends its log to s. */
    :: d_step {
      L(r).leads && SAME_EPOCH(r, s) && (L(s).promise <= L(r).promise || !RULE(OLD_TERMS_REFUSED)) ->
      resign(s);
      if :: L(s).promise != L(r).promise -> start_term(s) :: else fi;
      L(s).promise = L(r).promise;
      if :: node[r].trusted != 0 && OBJECTS(s) :: else -> copy_log(s, r) fi;
      L(s).released = L(s).released | L(r).released
    }
    /* The leader r learns that s has its log, and commits, applies and answers. */
    :: d_step {
      L(r).leads && HAS_LOG_OF(s, r) && COUNTS(s) ->
      L(r).established = 1;
      node[r].trusted = 0;
      node[r].store = node[r].store | L(r).held;
      decided = decided | (L(r).held & 3);
      acked = acked | (L(r).held & 3);
      if
      :: SMALL_READS && HAS_LOG_OF(t, r) && (L(r).held & ~L(t).held) == 0 ->
        acked_by_all = acked_by_all | (L(r).held & 3)
      :: else
      fi
    }
    /* The replica r learns that its entries have committed, and applies them. */
    :: d_step {
      (L(r).held & decided & ~node[r].store) != 0 ->
      node[r].store = node[r].store | (L(r).held & decided)
    }
    /* The leader r drops its entries. */
    :: d_step {
      L(r).established && L(r).held != 0 && (L(r).held & ~decided) == 0 &&
      ((L(r).held & ~(node[r].store & node[s].store)) == 0 || !RULE(DROP_AFTER_APPLY)) ->
      L(r).held = 0
    }
    /* The leader r merges the key from s, which has accepted its term. */
    :: d_step {
      SERVES(r) && !node[r].merged && COUNTS(s) && L(s).promise >= L(r).promise ->
      if
      :: RULE(LEADER_MERGES) -> node[r].store = node[r].store | node[s].store
      :: else
      fi;
      node[r].merged = 1
    }
    /* A request arrives at the leader r. */
    :: d_step { PUTS && SERVES(r) && waiting == 0 -> waiting = r + 1; owed = acked }
    /* The follower s reports its list to the leader r, which thereby confirms its term. */
    :: d_step {
      PUTS && L(r).leads && OWNS(r) && FOLLOWS(s, r) ->
      if
      :: (node[r].trusted != 0 || waiting == r + 1 && has_read) && OBJECTS(s) -> resign(r)
      :: else ->
        if :: !node[s].adopted && RULE(NEW_LIST_MERGED) -> node[r].merged = 0 :: else fi;
        node[s].adopted = 1;
        node[r].missed = node[r].missed | node[s].named;
        node[s].named = 0;
        node[r].trusted = 0;
        if
        :: waiting == r + 1 && has_read -> assert(!has_missed); end_request()
        :: else -> has_report = has_report || waiting == r + 1
        fi
      fi
    }
    /* The leader r reconciles the key of the waiting request with s. */
    :: d_step {
      waiting == r + 1 && SERVES(r) && node[r].missed && COUNTS(s) && L(s).promise >= L(r).promise ->
      node[r].store = node[r].store | node[s].store;
      is_checked = 1;
      node[r].missed = RULE(NAMED_PUT_KEPT)
    }
    /* The leader r executes the waiting request as a read. */
    :: d_step {
      MAY_RUN(r) ->
      has_missed = (owed & ~SEES(r)) != 0;
      if
      :: TRUST && !has_report -> has_read = 1
      :: else -> assert(!has_missed); end_request()
      fi
    }
    /* The leader r executes the next atomic command. */
    :: d_step {
      (PUTS -> MAY_RUN(r) : SERVES(r) && node[r].merged) && COMMANDS != 0 &&
      (begun & COMMANDS) == 0 ->
      bit_of = (begun & 1 -> 2 : 1);
      begun = begun | bit_of;
      stale = stale | (((PUTS -> owed : acked) & ~SEES(r)) != 0 -> bit_of : 0);
      node[r].trusted = node[r].trusted | (TRUST && !has_report -> bit_of : 0);
      end_request();
      in_order = ((node[r].store | node[r].view) & 1) != 0;
      node[r].view = node[r].view | bit_of;
      L(r).held = L(r).held | bit_of;
      L(r).length++
    }
    /* The replica r stores the DPUT, and acknowledges it with its term. */
    :: d_step {
      PUTS && !(acked & PUT_BIT) && OWNS(r) && COUNTS(r) && !(put_acks & 1 << r) &&
      (put_acks == 0 || put_config == node[r].config) ->
      node[r].store = node[r].store | PUT_BIT;
      node[r].named = L(r).promise != 0 && !L(r).leads;
      if
      :: put_acks == 0 ->
        put_first = 1 << r; put_term = L(r).promise; put_config = node[r].config; put_spans_terms = 0
      :: else -> put_spans_terms = put_spans_terms || put_term != L(r).promise
      fi;
      put_acks = put_acks | 1 << r
    }
    /* The coordinator has a majority. It answers, or sends the DPUT once more. */
    :: d_step {
      (put_acks & (put_acks - 1)) != 0 ->
      if
      :: put_spans_terms && !put_was_sent_again && RULE(PUT_SENT_AGAIN) -> put_was_sent_again = 1
      :: else -> acked = acked | PUT_BIT; put_was_sent_again = 0
      fi;
      put_acks = 0; put_first = 0; put_term = 0; put_config = 0; put_spans_terms = 0
    }
    /* The leader of the source releases the partition. */
    :: d_step {
      g == A && L(r).leads && L(r).established && node[r].config == DURING && !L(r).released &&
      (L(r).held == 0 || !RULE(RELEASE_WHEN_DRAINED)) ->
      L(r).released = 1;
      reported = 1
    }
    :: d_step {
      config < LAST_CONFIG && (config == BEFORE || reported || !RULE(END_AFTER_RELEASE)) -> config++
    }
    /* The replica r installs the latest configuration. */
    :: d_step {
      node[r].config < config ->
      g = A;
      resign(r);
      if
      :: config == FINISHED ->
        if
        :: RULE(MISSED_TRANSFER_MARKED) && !L(r).released -> node[r].marked = SMALL_READS
        :: else
        fi;
        L(r).held = 0;
        L(r).promise = 0;
        L(r).last_term = 0;
        L(r).length = 0;
        L(r).released = 0
      :: else
      fi;
      g = B;
      resign(r);
      node[r].view = 0;
      node[r].merged = 0;
      start_list(r);
      node[r].config = config
    }
    :: d_step {
      restarts < RESTARTS ->
      restarts++;
      if
      :: RULE(RESTART_ENDS_TERM) -> forget(r)
      :: else -> node[r].view = 0
      fi
    }
    /* The replica r loses its data. Its former messages no longer count. */
    :: d_step { losses < LOSSES -> losses++; wipe(r); node[r].lost = 1 }
    :: d_step {
      node[r].lost && node[r].config == node[s].config && node[r].config == node[t].config ->
      bootstrap(r, s, t)
    }
    /* A move gives the place of r to a new node. It waits for the end of a transfer. */
    :: d_step {
      moves < MOVES && config != DURING && !node[s].lost && !node[t].lost &&
      node[s].config == config && node[t].config == config ->
      moves++;
      wipe(r);
      node[r].config = config;
      forget(s);
      forget(t);
      if
      :: RULE(MOVE_COPIES) -> bootstrap(r, s, t)
      :: else
      fi
    }
    :: else
    fi;
    check_reads(r, s);
    check_commands();
    r = 0; s = 0; t = 0; g = 0; bit_of = 0
  }
  od
}
