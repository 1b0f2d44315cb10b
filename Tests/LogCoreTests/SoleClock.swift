import ApusLogEngine
import ApusPrimitives

// These tests have one clock, so its time is the cluster's.

extension Log {
    @discardableResult
    func applyRetention(now: Timestamp, byAge: Bool = true) throws(LogError) -> Int {
        try applyRetention(now: ClusterTime(soleClock: now), byAge: byAge)
    }

    func cleaningRange(now: Timestamp) throws(LogError) -> CleaningRange {
        try cleaningRange(now: ClusterTime(soleClock: now))
    }
}

extension LogCleaner {
    @discardableResult
    func clean(_ resources: CleaningResources, now: Timestamp) throws(LogError) -> CleaningReport? {
        try clean(resources, now: ClusterTime(soleClock: now))
    }
}

extension LogDirectory {
    @discardableResult
    func housekeeping(
        now: Timestamp, expiresByAge: (TopicPartition) -> Bool = { _ in true }
    ) -> [TopicPartition] {
        housekeeping(now: ClusterTime(soleClock: now), expiresByAge: expiresByAge)
    }

    @discardableResult
    func cleanFilthiest(now: Timestamp, _ resources: CleaningResources) -> CleaningReport? {
        cleanFilthiest(now: ClusterTime(soleClock: now), resources)
    }
}
