/* One partition of a synced topic, with three replicas. scripts/model checks it.
 *
 * The claim: whoever is elected has every record that was below a high watermark, and so every record that was
 * acknowledged with acks=all or shown to a reader. These rules keep it true:
 *
 * 1. ReplicaFetcher and EpochNotes: a replica notes the leader's epoch once its log matches the leader's up to that
 *    epoch's start, and that much is on disk, truncations included.
 * 2. LeaderRole: the high watermark moves only when all in-sync replicas, the leader too, have noted the epoch.
 *    Nobody joins them without the note. A record of that epoch does not replace the note.
 * 3. EpochNotes: truncation never lowers a note. A wiped log has none.
 * 4. ReplicaLogEnd and LogComparison: a log's rank is the greater of its note and its last record's epoch.
 *    Comparisons order logs by rank, and then by length.
 * 5. SyncedLogs: a replica takes part in a comparison only with a log that is on disk.
 *
 * A node that is down takes no steps, and so is the same as a slow one. Its power cut therefore happens when it
 * registers again, and a cut of several nodes is several such steps in a row.
 *
 * Left out: nodes that see the metadata late, retention, compaction, reassignment and unclean elections.
 *
 * The first five definitions set the size of a search. Any other name that an #if tests breaks one rule, and the
 * search must then find a lost record.
 */

#ifndef EPOCHS
#define EPOCHS 3 /* At most 7. One more election follows the last. */
#endif
#ifndef RECORDS
#define RECORDS 2 /* In a log. At most 4. */
#endif
#ifndef MINIMUM
#define MINIMUM 2 /* min.insync.replicas */
#endif
#ifndef WIPES
#define WIPES 0
#endif
#ifndef TAILS
#define TAILS 0 /* With 1, a power cut may undo a truncation. Rule 1 allows that, though Log.truncate flushes. */
#endif

/* A record is known by its offset and its leader epoch. So a log is a number with one octal digit for each
 * record: its epoch. The first record is the lowest digit. */
#define LENGTH(log) ((log > 0) + (log > 7) + (log > 63) + (log > 511))
#define FIRST(count, log) (log & ((1 << 3 * (count)) - 1))
#define LAST_EPOCH(log) (log > 511 -> log >> 9 : (log > 63 -> log >> 6 : (log > 7 -> log >> 3 : log)))
#define BEGINS(log, part) (FIRST(LENGTH(part), log) == part)
#define MAX(a, b) (a > b -> a : b)
#define MIN(a, b) (a < b -> a : b)

typedef Replica {
    short log;
    short uncut;    /* The log before a truncation that is not on disk yet, or 0. */
    byte flushed;   /* So many records had to be flushed. The kernel may have written more. */
    byte note;
    bit isSynced;   /* SyncedLogs: the disk has all that this replica ever confirmed. */
    bit leads;
    bit isInSync;
    bit isEligible;
    bit isLastKnown /* It would be in sync or eligible, had it not restarted. */
}

Replica replica[3];
byte epoch;
byte epochStart;
byte wipes;
short committed; /* The records that have been below a high watermark. */

int scratch; /* 0 between steps */

#define FOR_EACH(action) action(0); action(1); action(2)

/* `sort` keeps the leader first. */
#define LEADER replica[0]
#define HAS_LEADER LEADER.leads
#define IN_SYNC_COUNT (replica[0].isInSync + replica[1].isInSync + replica[2].isInSync)
#define ELIGIBLE_COUNT (replica[0].isEligible + replica[1].isEligible + replica[2].isEligible)
#define MATCHES(i) BEGINS(LEADER.log, replica[i].log)
#define REACHES(i, end) (MATCHES(i) && LENGTH(replica[i].log) >= end)

/* The disk */

/* Flushes the first `count` records, and any truncation. Only a step that needs a flush makes one. */
inline flush(i, count) {
    replica[i].flushed = MIN(MAX(replica[i].flushed, count), LENGTH(replica[i].log));
    replica[i].uncut = 0
}

inline dropLast(i) {
    replica[i].log = FIRST(LENGTH(replica[i].log) - 1, replica[i].log);
    replica[i].flushed = MIN(replica[i].flushed, LENGTH(replica[i].log))
}

/* What was not flushed survives in part, in whole or not at all. */
inline losePower(i) {
    if
    :: replica[i].uncut -> replica[i].log = replica[i].uncut
    :: skip
    fi;
    replica[i].uncut = 0;
    do
    :: LENGTH(replica[i].log) > replica[i].flushed -> dropLast(i)
    :: break
    od
}

/* Rule 3: EpochNotes */
inline wipe(i) {
    wipes++;
    replica[i].log = 0;
    replica[i].uncut = 0;
    replica[i].flushed = 0;
#ifndef NOTE_SURVIVES_WIPE
    replica[i].note = 0;
#endif
    replica[i].isSynced = false
}

/* Followers */

inline copy(i) {
    replica[i].log = FIRST(LENGTH(replica[i].log) + 1, LEADER.log)
}

/* EpochReconciliation, and rule 3: EpochNotes */
inline truncate(i) {
#ifdef TRUNCATION_LOWERS_NOTE
    replica[i].note = 0;
#endif
    replica[i].uncut = (!TAILS || replica[i].uncut -> replica[i].uncut : replica[i].log);
    dropLast(i)
}

/* Rule 1: ReplicaFetcher and EpochNotes */
#if defined(NO_NOTES)
#define MAY_NOTE(i) false
#elif defined(NOTE_BEFORE_EPOCH_START)
#define MAY_NOTE(i) MATCHES(i)
#elif defined(NOTE_BEFORE_TRUNCATION)
#define MAY_NOTE(i) (FIRST(epochStart, replica[i].log) == FIRST(epochStart, LEADER.log))
#else
#define MAY_NOTE(i) REACHES(i, epochStart)
#endif

inline takeNote(i) {
#if defined(NOTE_BEFORE_TRUNCATION_IS_FLUSHED)
    replica[i].flushed = MAX(replica[i].flushed, epochStart);
#elif !defined(NOTE_BEFORE_FLUSH)
    flush(i, epochStart);
#endif
    replica[i].note = epoch
}

/* The leader. Rule 2: LeaderRole */

#if defined(NO_NOTES)
#define HAS_NOTED(i) true
#elif defined(RECORD_SERVES_AS_NOTE)
#define HAS_NOTED(i) (replica[i].note == epoch || \
    (LAST_EPOCH(replica[i].log) == epoch && replica[i].flushed > epochStart))
#else
#define HAS_NOTED(i) (replica[i].note == epoch)
#endif

#if defined(COMMIT_WITHOUT_FOLLOWERS_NOTES)
#define LETS_COMMIT(i) (i > 0 || HAS_NOTED(i))
#elif defined(COMMIT_WITHOUT_LEADERS_NOTE)
#define LETS_COMMIT(i) (i == 0 || HAS_NOTED(i))
#elif defined(COMMIT_BELOW_EPOCH_START)
#define LETS_COMMIT(i) (HAS_NOTED(i) || LENGTH(replica[i].log) < epochStart)
#else
#define LETS_COMMIT(i) HAS_NOTED(i)
#endif

#ifdef JOIN_WITHOUT_NOTE
#define LETS_JOIN(i) true
#else
#define LETS_JOIN(i) HAS_NOTED(i)
#endif

#define CONFIRMS(i) (!replica[i].isInSync || (REACHES(i, LENGTH(committed) + 1) && LETS_COMMIT(i)))
#define MAY_COMMIT (HAS_LEADER && IN_SYNC_COUNT >= MINIMUM && CONFIRMS(0) && CONFIRMS(1) && CONFIRMS(2))
#define MAY_JOIN(i) \
    (!replica[i].isInSync && REACHES(i, epochStart) && REACHES(i, LENGTH(committed)) && LETS_JOIN(i))

inline append() {
    LEADER.log = LEADER.log | epoch << 3 * LENGTH(LEADER.log)
}

inline confirm(i) {
    if
    :: replica[i].isInSync -> flush(i, LENGTH(committed))
    :: else
    fi
}

inline commit() {
    committed = FIRST(LENGTH(committed) + 1, LEADER.log);
    FOR_EACH(confirm)
}

/* The controller: PartitionChange */

/* With enough replicas in sync, records are committed that the others may lack. */
inline forgetIfEnoughInSync(i) {
    replica[i].isEligible = replica[i].isEligible && IN_SYNC_COUNT < MINIMUM;
    replica[i].isLastKnown = replica[i].isLastKnown && IN_SYNC_COUNT < MINIMUM
}

inline forgetLastKnown(i) {
    replica[i].isLastKnown = false
}

/* SyncedLogs flushes a log before it lists it. */
inline enter(i) {
    if
    :: !replica[i].isSynced -> flush(i, RECORDS)
    :: else
    fi;
    replica[i].isInSync = true;
    replica[i].isSynced = true;
    replica[i].isEligible = false;
    replica[i].isLastKnown = false;
    FOR_EACH(forgetIfEnoughInSync)
}

inline join(i) {
    flush(i, epochStart);
    flush(i, LENGTH(committed));
    enter(i)
}

/* A leader that goes has a successor in sync, if there is one. That is a handover, and then a follower that goes. */
#define MAY_GO(i) (!replica[i].leads || IN_SYNC_COUNT == 1)

/* It lags, is fenced or stops cleanly. */
inline leave(i) {
    replica[i].isEligible = replica[i].isEligible || replica[i].isInSync;
    replica[i].isInSync = false;
    replica[i].leads = false;
    FOR_EACH(forgetIfEnoughInSync)
}

inline registerUncleanly(i) {
    leave(i);
    replica[i].isLastKnown = replica[i].isLastKnown || replica[i].isEligible;
    replica[i].isEligible = false
}

/* Rule 5: SyncedLogs. The winner is last known after its next power cut, so it must not lose what it has won with. */
inline winComparison(i) {
#ifndef COMPARISON_COUNTS_UNFLUSHED
    flush(i, RECORDS);
#endif
    FOR_EACH(forgetLastKnown)
}

inline findNewestEpoch(i) {
    scratch = MAX(scratch, replica[i].note);
    scratch = MAX(scratch, LAST_EPOCH(replica[i].log));
    scratch = MAX(scratch, LAST_EPOCH(replica[i].uncut))
}

/* An epoch that has left no record and no note does not count, and its number is used again. */
inline elect(i) {
    printf("elected: log %o, committed %o\n", replica[i].log, committed);
    assert(BEGINS(replica[i].log, committed));
    scratch = LAST_EPOCH(committed);
    FOR_EACH(findNewestEpoch);
    if
    :: scratch < EPOCHS ->
       if
       :: !replica[i].isInSync && !replica[i].isEligible -> winComparison(i)
       :: else
       fi;
       epoch = scratch + 1;
       epochStart = LENGTH(replica[i].log);
       LEADER.leads = false;
       replica[i].leads = true;
       enter(i)
    :: else
    fi
}

/* Comparisons. Rule 4: ReplicaLogEnd and LogComparison */

#ifdef RANK_IGNORES_NOTE
#define RANK(i) LAST_EPOCH(replica[i].log)
#else
#define RANK(i) MAX(replica[i].note, LAST_EPOCH(replica[i].log))
#endif

#define IS_NO_WORSE(i, j) (RANK(i) * 8 + LENGTH(replica[i].log) >= RANK(j) * 8 + LENGTH(replica[j].log))

/* LogComparison.best */
#define IS_BEST_OF_THREE(i, j, k) (ELIGIBLE_COUNT == 0 && IS_NO_WORSE(i, j) && IS_NO_WORSE(i, k))

/* LogComparison.withAllRecords, while the third replica is down. Its test of the high watermarks only refuses
 * more elections, and is left out. */
#define HAS_ALL_RECORDS(i, j) \
    (replica[i].isSynced && replica[j].isSynced && IS_NO_WORSE(i, j) \
     && (replica[i].isLastKnown || (replica[j].isLastKnown && RANK(i) == RANK(j))))

/* The search */

#define ROLE(i) (replica[i].leads << 4 | replica[i].isInSync << 3 | replica[i].isEligible << 2 \
                 | replica[i].isLastKnown << 1 | replica[i].isSynced)
#define CONTENT(i) (replica[i].log << 18 | replica[i].uncut << 6 | replica[i].flushed << 3 | replica[i].note)
#define SWAP(field, i, j) scratch = replica[i].field; replica[i].field = replica[j].field; replica[j].field = scratch

inline order(i, j) {
    if
    :: ROLE(i) < ROLE(j) || (ROLE(i) == ROLE(j) && CONTENT(i) < CONTENT(j)) ->
       SWAP(log, i, j); SWAP(uncut, i, j); SWAP(flushed, i, j); SWAP(note, i, j); SWAP(isSynced, i, j);
       SWAP(leads, i, j); SWAP(isInSync, i, j); SWAP(isEligible, i, j); SWAP(isLastKnown, i, j)
    :: else
    fi
}

/* No rule depends on a replica's number, so states that differ only in those numbers are searched once. */
inline sort() {
    order(0, 1);
    order(1, 2);
    order(0, 1);
    epochStart = (HAS_LEADER -> epochStart : 0);
    scratch = 0
}

#define SHOW(i) \
    printf("    log %o, flushed %d, note %d; leads %d, in sync %d, eligible %d, last known %d\n", replica[i].log, \
           replica[i].flushed, replica[i].note, replica[i].leads, replica[i].isInSync, replica[i].isEligible, \
           replica[i].isLastKnown)

/* The steps of replica i. The others are j and k. */
inline step(i, j, k) {
    if
    :: d_step { replica[i].leads && LENGTH(LEADER.log) < RECORDS -> printf("append\n"); append() }
    :: d_step { replica[i].leads && MAY_COMMIT -> printf("commit\n"); commit() }
    :: d_step { HAS_LEADER && MATCHES(i) && replica[i].log != LEADER.log -> printf("copy\n"); copy(i) }
    :: d_step { HAS_LEADER && !MATCHES(i) -> printf("truncate\n"); truncate(i) }
    :: d_step { replica[i].uncut -> printf("flush a truncation\n"); flush(i, 0) }
#ifdef RECORD_SERVES_AS_NOTE
    :: d_step { HAS_LEADER && LAST_EPOCH(replica[i].log) == epoch -> printf("flush\n"); flush(i, epochStart + 1) }
#endif
    :: d_step { HAS_LEADER && replica[i].note < epoch && MAY_NOTE(i) -> printf("note\n"); takeNote(i) }
    :: d_step { HAS_LEADER && MAY_JOIN(i) -> printf("join\n"); join(i) }
    :: d_step { replica[i].isInSync && MAY_GO(i) -> printf("leave\n"); leave(i) }
    :: MAY_GO(i) -> printf("power cut\n"); losePower(i); registerUncleanly(i)
    :: d_step { wipes < WIPES && MAY_GO(i) -> printf("wipe\n"); wipe(i); registerUncleanly(i) }
    :: d_step { replica[i].isInSync && !replica[i].leads -> printf("handover or failover\n"); elect(i) }
    :: d_step { IN_SYNC_COUNT == 0 && replica[i].isEligible -> printf("eligible\n"); elect(i) }
    :: d_step {
           IN_SYNC_COUNT == 0 && IS_BEST_OF_THREE(i, j, k) ->
           printf("comparison of three\n"); elect(i)
       }
    :: d_step {
           IN_SYNC_COUNT == 0 && (HAS_ALL_RECORDS(i, j) || HAS_ALL_RECORDS(i, k)) ->
           printf("comparison of two\n"); elect(i)
       }
    fi
}

init {
    d_step { enter(0); enter(1); enter(2); elect(0); sort() }
    do
    :: atomic {
           if
           :: step(0, 1, 2)
           :: step(1, 0, 2)
           :: step(2, 0, 1)
           fi;
           d_step { sort(); SHOW(0); SHOW(1); SHOW(2) }
       }
    od
}
