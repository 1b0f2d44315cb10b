internal import ApusLogEngine
package import ApusPrimitives

extension LogStore {
    /// How a store runs. The defaults suit nearly everyone.
    public struct Options: Sendable {
        /// How often retention, compaction and checkpoints run by themselves; nil for never, where
        /// the program calls `runHousekeeping()` when it likes. A program that changes the store and
        /// ends sooner gets them at `close()`, or else at the next opening.
        public var housekeepingInterval: Duration? = .seconds(60)

        /// Memory for compacting a partition, which needs 24 bytes for each key that was written
        /// since the last time. With less it reads the partition several times.
        public var compactionMemoryBytes = 16 << 20

        /// How many threads the async forms may use for the disk. They are made when needed.
        public var diskThreads = 8

        /// Whether the store writes its segments back steadily, limits the memory that reading old records
        /// takes, and pauses between the removals of large files. That keeps syncs short. With false, all of it
        /// is left to the operating system. It has no effect on what is durable.
        public var managesPageCache = true

        /// How long `open` waits for the directory's owner to leave, before it throws `locked`. With nil it waits
        /// up to ten seconds for a store in another process, and up to a minute while such stores take turns. It does
        /// not wait for a store in this process then, or for a broker.
        public var lockTimeout: Duration?

        /// Archives the store continuously, so that `restore` can bring it back; nil for no archive.
        public var archive: ArchiveSettings?

        /// Gets a line when something happens that an operator might want to know: what recovery
        /// cut, segments deleted, the directory going offline. Called on any thread, also with the
        /// store's locks held: it must return soon, and not call the store.
        ///
        /// It also gets the warnings of jobs and of the store's `EventLog`. If it is nil, those go to
        /// standard error.
        public var onMessage: (@Sendable (MessageLevel, String) -> Void)?

        /// The defaults.
        public init() {}
    }

    /// How serious a message is.
    #if hasAttribute(nonexhaustive)
    @nonexhaustive(warn)
    #endif
    public enum MessageLevel: Sendable, Hashable, CaseIterable {
        /// Something worth knowing: segments deleted, a log cleaned.
        case info
        /// Something that goes on by itself, or waits for room.
        case warning
        /// Something that needs a person: damage, a directory that went offline.
        case error
    }

    /// How much of the check after a crash is done.
    public struct RecoveryProgress: Sendable, Hashable {
        /// Partitions that are checked.
        public let partitionsDone: Int
        /// Partitions that have to be.
        public let partitionsTotal: Int
        /// Bytes of segment files that were checked.
        public let bytesDone: Int
        /// Bytes of segment files that have to be.
        public let bytesTotal: Int

        init(_ progress: RecoveryReport.Progress) {
            partitionsDone = progress.logsDone
            partitionsTotal = progress.logCount
            bytesDone = progress.bytesDone
            bytesTotal = progress.byteCount
        }
    }

    /// What opening found.
    public struct Recovery: Sendable {
        /// The last owner closed the store, or the store is new: nothing had to be checked.
        public let wasClosedCleanly: Bool
        /// What a crash had left unfinished, and what was done about it; empty nearly always.
        public let findings: [Finding]

        /// A partition that lost records which had not been synced, or that is damaged.
        public struct Finding: Sendable, CustomStringConvertible {
            /// The topic's name. It is empty for the journal, which has records of all topics.
            public let topic: String
            /// The partition's number; 0 for the journal.
            public let partition: Int
            /// Records that had been synced are not what was written, or are gone. Otherwise only
            /// an unfinished end was cut off.
            public let isDamage: Bool
            /// What was found, with file and position.
            public let description: String
        }
    }
}

extension LogStore.Recovery {
    init(_ report: RecoveryReport) {
        wasClosedCleanly = report.wasCleanStop || report.isNew
        let journal = report.keptJournal.map {
            Finding(
                topic: "", partition: 0, isDamage: true,
                description: "the journal could not be replayed whole, so synced records may be "
                    + "lost: it is kept in \($0.path)")
        }
        let logs: [Finding] = report.findings.map { finding in
            let isDamage =
                switch finding.kind {
                case .damaged, .missing, .endsBelowRecoveryPoint: true
                case .cut, .removedSegment, .unchecked: false
                }
            return Finding(
                topic: finding.partition.topic,
                partition: Int(finding.partition.partition.rawValue), isDamage: isDamage,
                description: finding.description)
        }
        findings = logs + (journal.map { [$0] } ?? [])
    }

    /// What opening the directory and `LossCheck` found, and after an unclean stop what `TornCopyCheck` finds.
    init(_ directory: LogDirectory, checking topics: [ExactString: TopicCore]) {
        let opened = Self(directory.report)
        let torn =
            opened.wasClosedCleanly
            ? []
            : TornCopyCheck.findings(in: topics).map {
                Finding(
                    topic: $0.topic, partition: $0.partition, isDamage: true,
                    description: $0.description)
            }
        for finding in torn { directory.context.world.log(.error, finding.description) }
        let reported = Set(opened.findings.filter(\.isDamage).map { "\($0.topic)-\($0.partition)" })
        let refused = directory.logs(where: \.isDamaged).compactMap { (log) -> Finding? in
            let id = log.topicPartition
            guard let damage = log.damage, !reported.contains("\(id)") else { return nil }
            return Finding(
                topic: id.topic, partition: Int(id.partition.rawValue), isDamage: true,
                description: "log \(id): \(damage)")
        }
        self.init(
            wasClosedCleanly: opened.wasClosedCleanly, findings: opened.findings + refused + torn)
    }
}

/// The log lines of the engine, given to the program.
package struct MessageLog: LogSink {
    private let handler: (@Sendable (LogStore.MessageLevel, String) -> Void)?

    package init(handler: (@Sendable (LogStore.MessageLevel, String) -> Void)?) {
        self.handler = handler
    }

    var hasListener: Bool { handler != nil }

    package var minimum: LogLevel { .info }

    package func write(_ level: LogLevel, _ line: String) {
        let line = line.printable
        // The program's locks, such as those of another store, have no place in our order.
        HeldLocks.asAnotherThread {
            switch level {
            case .debug: break
            case .info: handler?(.info, line)
            case .warn: handler?(.warning, line)
            case .error: handler?(.error, line)
            }
        }
    }
}
