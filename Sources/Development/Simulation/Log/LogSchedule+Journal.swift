internal import ApusLogEngine
internal import ApusPrimitives

/// Schedules in which two logs are committed together, so that their records are in the journal alone.
extension LogSchedule {
    static let journaling: [LogSchedule] = [
        journal("journal", "it is created, grows, swaps its halves, and is removed") {
            scene throws(Violation) in
            try scene.commitBoth(10)
            try scene.must(scene.writeCheckpoints())
            // Too long for the journal.
            try scene.must(scene.append(log, [2], size: 2000))
            try scene.commitBoth(2)
            for _ in 0..<2 { try scene.must(scene.keepHouse(after: 10)) }
            try scene.commitBoth(2)
            try scene.must(scene.close())
        },
        journal("journal-halves", "both halves have entries while one waits to be retired") {
            scene throws(Violation) in
            scene.background.hold()
            try scene.commitBoth(6)
            try scene.truncate(log, behindLast: 4)
            try scene.commitBoth(14)
            scene.background.release()
            try scene.commitBoth(2)
        },
        journal("journal-truncate", "its records are cut off and replaced") {
            scene throws(Violation) in
            try scene.commitBoth(3)
            try scene.truncate(log, behindLast: 2)
            try scene.commitBoth(3)
            scene.epoch = LeaderEpoch(2)
            try scene.must(scene.restart(other, at: .zero))
            try scene.commitBoth(3)
        },
        journal("journal-deletion", "its topic is deleted and created again") {
            scene throws(Violation) in
            try scene.commitBoth(3)
            try scene.must(scene.delete(log))
            try scene.must(scene.create(log))
            try scene.commitBoth(3)
        },
        journal("journal-retention", "its segments are rolled and deleted", segmentBytes: 600) {
            scene throws(Violation) in
            try scene.commitBoth(6)
            try scene.must(scene.deleteRecords(log, below: Offset(3)))
            try scene.must(scene.writeCheckpoints())
            try scene.must(scene.retain(log, bytes: 300))
            try scene.commitBoth(2)
            try scene.must(scene.retain(other, bytes: 0))
            try scene.commitBoth(2)
        },
        journal(
            "journal-compaction", "its segments are compacted", segmentBytes: 600, cleanup: .compact
        ) { scene throws(Violation) in
            try scene.commitBoth(6)
            try scene.must(scene.clean(log))
            try scene.commitBoth(2)
        },
        journal("journal-full-disk", "it cannot grow, and an append is undone") {
            scene throws(Violation) in
            try scene.commitBoth(2)
            for partition in [log, other] { try scene.fill(partition, 1) }
            scene.disk.faults.capacity = scene.disk.usedBytes + 30
            try scene.must(scene.append(log), .refused)
            try scene.must(scene.commit([log, other]))
            scene.disk.faults.capacity = scene.disk.usedBytes + 2000
            try scene.commitBoth(4)
        },
        LogSchedule("journal-replay", "a start that replays the journal") {
            $0.segmentBytes = 1 << 20
        } prepare: { scene throws(Violation) in
            try scene.begin([log, other])
            try scene.commitBoth(4)
            try scene.must(scene.writeCheckpoints())
            try scene.fill(log, 1)
            scene.end(.torn(scene.lastWrite, bytes: 30, extended: true))
        } run: { scene throws(Violation) in
            try scene.must(scene.open())
            try scene.truncate(other, behindLast: 2)
        },
    ]

    private static func journal(
        _ name: String, _ about: String, segmentBytes: Int = 1 << 20,
        cleanup: LogConfiguration.Cleanup = .delete,
        run: @escaping @Sendable (LogScene) throws(Violation) -> Void
    ) -> LogSchedule {
        LogSchedule(
            name, "the journal: " + about,
            { ($0.segmentBytes, $0.cleanup) = (segmentBytes, cleanup) },
            prepare: { scene throws(Violation) in
                try scene.begin([log, other])
                try scene.commitBoth(1)
            }, run: run)
    }
}

extension LogScene {
    fileprivate func commitBoth(_ rounds: Int) throws(Violation) {
        let both = [LogSchedule.log, LogSchedule.other]
        for _ in 0..<rounds {
            for partition in both { try fill(partition, 1) }
            try must(commit(both))
        }
    }
}
