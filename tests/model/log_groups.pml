/*
 * A model of one key while its partition is transferred between two log groups, for the Spin model
 * checker. docs/design/leader.md explains the protocol, and check.py runs the model.
 *
 * Three replicas store the key and both logs. An atomic command reads the key at the leader and
 * writes it through the log. A plain SET bypasses the log, and a GET reads a quorum. Any step may
 * happen at any time or never, which covers lost and delayed messages, pauses and crashes.
 *
 * A write is a bit, and a version of the key is the set of writes that it reflects. Merging is
 * their union. check_reads() and check_commands() assert these properties:
 *   - An atomic command sees every write that was acknowledged before it began.
 *   - Of two committed atomic commands, one has seen the other.
 *   - A GET sees every acknowledged write. So does a GET of one replica if all replicas stored it.
 *
 * Defining WITHOUT as the number of a rule removes that rule.
 */
#define OLD_TERMS_REFUSED 1    /* A replica rejects the leaders of earlier terms. */
#define LATEST_LOG_ADOPTED 2   /* A new leader adopts the latest log of a majority. */
#define LEADER_MERGES 3        /* A leader first merges the key from a majority. */
#define RESTART_ENDS_TERM 4    /* A leader does not resume its term after a restart. */
#define SET_REACHES_LEADER 5   /* A SET needs the leader, and a majority in the leader's term. */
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
#define SET_AWAITS_TARGET 17   /* During a transfer, a SET needs a leader even if there never was one. */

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
#ifndef SETS
#define SETS 0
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
#define SET_BIT 4 /* The two atomic commands are the bits 1 and 2. */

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
}
Replica node[3];

byte config;     /* The latest configuration. */
byte last_term;
byte elections, restarts, losses, moves;
bit reported;    /* Some replica has reported the release. */

/* These only serve the properties. */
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

inline resign(r) {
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
      L(s).promise = L(r).promise;
      copy_log(s, r);
      L(s).released = L(s).released | L(r).released
    }
    /* The leader r learns that s has its log, and commits, applies and answers. */
    :: d_step {
      L(r).leads && HAS_LOG_OF(s, r) && COUNTS(s) ->
      L(r).established = 1;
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
    /* The leader r executes the next atomic command. */
    :: d_step {
      SERVES(r) && node[r].merged && (begun & COMMANDS) == 0 ->
      bit_of = (begun & 1 -> 2 : 1);
      begun = begun | bit_of;
      stale = stale | ((acked & ~(node[r].store | node[r].view)) != 0 -> bit_of : 0);
      in_order = ((node[r].store | node[r].view) & 1) != 0;
      node[r].view = node[r].view | bit_of;
      L(r).held = L(r).held | bit_of;
      L(r).length++
    }
    /* The replicas r and s store a SET, which is then acknowledged. It needs no leader if neither
       has known one, because a later leader merges the key from one of them. */
    :: d_step {
      SETS && !(begun & SET_BIT) && OWNS(r) && node[r].config == node[s].config &&
      COUNTS(r) && COUNTS(s) &&
      (SERVES(r) && L(s).promise == L(r).promise || !RULE(SET_REACHES_LEADER) ||
       L(r).promise == 0 && L(s).promise == 0 &&
       (node[r].config != DURING || !RULE(SET_AWAITS_TARGET))) ->
      begun = begun | SET_BIT;
      acked = acked | SET_BIT;
      node[r].store = node[r].store | SET_BIT;
      node[s].store = node[s].store | SET_BIT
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
