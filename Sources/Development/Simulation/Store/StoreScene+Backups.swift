internal import ApusLogEngine
internal import ApusPrimitives
internal import LogCore

/// Backups, and a second process that reads, in the crash schedules of a store.
extension StoreScene {
    /// Fills a compacted topic and one that is trimmed by size. The ledger does not cover them: what is
    /// checked is that backups, followers and key indexes agree with the store.
    func churn(_ count: Int) throws(Violation) {
        try call("appending by key") {
            for (name, base) in [("table", TopicSettings.compacted), ("trimmed", TopicSettings())] {
                var settings = base
                settings.segmentBytes = 1024
                settings.indexesKeys = true
                if name == "trimmed" { settings.retentionBytes = 1024 }
                let topic = try store?.openTopic(name, settings: settings)
                for _ in 0..<count {
                    serial += 1
                    let value = "\(starts) \(serial) " + String(repeating: "x", count: 230)
                    try topic?.append(RecordBytes(value), key: LogPartition.keys[serial % 3])
                }
            }
        }
    }

    func keepHouse() throws(Violation) { try call("housekeeping") { try store?.runHousekeeping() } }

    func backUp(to path: String) throws(Violation) {
        try call("backing up") {
            guard let store else { return }
            let contents = try StoreContents(store)
            update {
                $0.backup = (path, ($0.backup?.allowed ?? [nil]) + [contents])
            }
            try store.backup(to: path)
            update {
                $0.backup = (path, [contents])
                $0.durable = $0.values.count
            }
        }
    }

    /// Opens the backup itself, as somebody does who wants to know that it is good.
    private func openBackup(at path: String) throws(Violation) {
        try call("opening the backup") {
            try LogStore.open(path, on: SimulatedWorld(disk: disk).world).close()
        }
    }

    /// The backup is the last one or the one under way, and the next one works.
    func checkBackup() throws(Violation) {
        guard let (path, allowed) = ledger.backup else { return }
        func check(_ allowed: [StoreContents?], _ survival: Survival) throws(Violation) {
            try call("restoring the backup") {
                let found = try StoreContents.restored(from: path, on: disk.state.after(survival))
                try require(
                    allowed.contains(found), "it has \(String(describing: found)), not \(allowed)")
            }
        }
        try check(allowed, .processDeath)
        try check(allowed, .nothing)
        try backUp(to: path)
        try check(ledger.backup?.allowed ?? [], .nothing)
    }

    /// Starts a follower before the writer has recovered. It must see no part of a transaction.
    func follow() throws(Violation) -> StoreFollower? {
        guard (try? disk.attributes(LogScene.path)) != nil else { return nil }
        return try call("following") {
            let follower = try StoreFollower(LogScene.path) { [mounted] in mounted.disk }
            try follower.poll()
            let values = ["u-0", "u-1", "v-0"].map { name in
                follower.partitions[name]?.records.map(\.value) ?? []
            }
            try require(Set(values).count == 1, "a part of a transaction is visible: \(values)")
            return follower
        }
    }

    func compare(_ follower: StoreFollower?) throws(Violation) {
        try call("following") {
            if let store { try follower?.compare(with: StoreContents(store)) }
        }
    }

    /// A first backup, one after appends, and one after retention, compaction and a deletion.
    func runBackups(to path: String) throws(Violation) {
        try set(Self.settings)
        try append(4)
        try makeTransactional()
        try transact()
        try churn(5)
        try call("mounting") { try disk.createDirectoryDurably(SimulatedDisk.mountPoint) }
        record()
        try backUp(to: path)
        try append(3)
        try transact()
        try backUp(to: path)
        try openBackup(at: path)
        try churn(3)
        try keepHouse()
        try call("deleting a topic") { try store?.deleteTopic("trimmed") }
        try backUp(to: path)
    }

    /// Retention and compaction, each twice, and a clean stop.
    func runHousekeeping() throws(Violation) {
        try churn(5)
        record()
        try churn(6)
        try keepHouse()
        try close()
        try open()
        try churn(6)
        try keepHouse()
    }
}
