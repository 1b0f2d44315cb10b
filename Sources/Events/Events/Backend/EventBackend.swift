package import ApusPrimitives
package import ApusRecordFormat
package import LogCore

/// What an `EventLog` needs from a store or a cluster. It moves bytes; types, tables, retries and
/// jobs are written once, above it.
///
/// Its methods throw `EventLogError`, `CancellationError`, and what their closures throw.
package protocol EventBackend: Sendable {
    /// The store, if it is one. A job then reads its state in place.
    var store: LogStore? { get }
    var runtime: EventRuntime { get }

    /// Creates the topic unless it exists.
    func ensure(_ topic: String, partitions: Int, keeping: Retention, isState: Bool) async throws
    /// Likewise, for a topic that keeps all records, and takes a copy of any record of the sources.
    func ensure(_ topic: String, partitions: Int, forCopiesFrom sources: [String]) async throws
    /// Likewise, with the settings that the request asks for.
    func ensure(_ request: TopicRequest) async throws
    /// Has a cluster acknowledge an existing topic's records only once they are on disk. Returns a warning if it may not.
    func requireSync(of topic: String) async throws -> String?
    /// The accidents that would take acknowledged records of the topic's first partition, each as a warning.
    func risks(to topic: String) async throws -> [String]
    func describe(_ topic: String) async throws -> TopicFacts
    /// Describes several topics with one request. Throws `unknownTopic` if one is missing.
    func describe(_ topics: [String]) async throws -> [TopicFacts]
    /// The names of all topics, in any order. Internal ones may be among them.
    func topicNames() async throws -> [String]
    /// Adds partitions, unless the topic has that many.
    func grow(_ topic: String, to partitions: Int) async throws
    /// Deletes the records before these offsets.
    func trim(before offsets: [Place: Int64]) async throws
    /// nil if it cannot be found out.
    func recordLimit(of topic: String) async throws -> RecordLimit?
    /// The partition that an append gives a key; nil if the key alone does not decide.
    func partition(of key: RecordBytes, among count: Int) -> Int?
    /// Whether the topic is known to delete records by age or size.
    func deletesRecords(_ topic: String) async throws -> Bool
    /// nil if it cannot be found out.
    func isCompacted(_ topic: String) async throws -> Bool?
    /// For how many milliseconds compaction keeps a tombstone; nil if that may not be asked.
    func tombstoneRetention(of topic: String) async throws -> Int64?

    /// Where a reader of committed records would begin in each partition.
    func offsets(of topic: String, at position: ReadPosition) async throws -> [Int64]
    /// Like `WorkFeed.ends`, for the first partitions of a topic, whoever has written to it.
    func ends(of topic: String, partitions: Int, includingOpen: Bool) async throws -> [Int64]
    /// The gaps of a topic whose partitions have these ends, by partition.
    func gaps(of topic: String, below ends: [Int: Int64]) async throws -> [Int: OffsetGaps]
    /// The name's stored position in each partition that has one.
    func positions(of name: String, in topic: String) async throws -> [Int: Int64]
    /// Likewise, with who has committed each.
    func committedPositions(of name: String, in topic: String) async throws -> [Int:
        CommittedPosition]
    /// Moves the name in these partitions.
    func setPositions(of name: String, in topic: String, to offsets: [Int: Int64]) async throws

    /// The partitions in which the name's position was committed together with state. A store does
    /// not know them.
    func placesWithState(of name: String) async throws -> [Place]

    /// Throws `invalidArgument` if an instance runs one of the stages.
    ///
    /// - Parameter instance: this process's name. Its stopped predecessor does not count.
    func requireStopped(_ stages: [StageInputs], instance: String?) async throws
    /// Makes the stage begin again at the earliest records. Positions in other topics stay.
    func forgetPositions(_ stage: StageInputs) async throws
    /// Deletes the topic if it exists.
    func delete(_ topic: String) async throws

    /// Returns when the records are durable. The calls of one actor reach each partition in their order.
    nonisolated(nonsending) func append(_ output: EventOutput) async throws
    /// The same, for all records or none.
    nonisolated(nonsending) func commit(_ output: EventOutput, instance: String?) async throws

    /// Tells the program that a reader keeps retrying, or that a job gives no results.
    func reportStall(_ message: String)
    /// Tells the program that a record's contents could not be kept.
    func reportLoss(_ message: String)

    nonisolated(nonsending) func read(
        _ request: ReadRequest,
        _ body: nonisolated(nonsending) (any RecordFeed) async throws -> Void
    ) async throws

    /// Calls the request's handler for each record, and commits what is finished. When a handler throws or
    /// the task is cancelled, the running handlers are cancelled, and no further one starts.
    func process(_ request: ProcessRequest) async throws

    /// Lends a feed of the partitions that this instance gets of the request's topics.
    nonisolated(nonsending) func work(
        _ request: WorkRequest,
        _ body: nonisolated(nonsending) (any WorkFeed) async throws -> Void
    ) async throws
}

extension EventBackend {
    /// A store syncs every write, and promises no more than its one disk.
    package func risks(to topic: String) async throws -> [String] { [] }

    /// Throws at once if no broker can be reached. `describe` would wait for one that is starting.
    func requireReachable(for name: String) async throws {
        if store == nil { _ = try await placesWithState(of: name) }
    }

    /// Moves the name in all partitions.
    package func setPositions(of name: String, in topic: String, to offsets: [Int64]) async throws {
        try await setPositions(of: name, in: topic, to: Dictionary(zip(0..., offsets)) { $1 })
    }
}

/// A name's stored position in one partition.
package struct CommittedPosition: Sendable {
    package enum Author: Sendable, Equatable {
        /// A job has committed it together with state. Earlier releases leave no stamp.
        case job(stamp: String?)
        /// It has been reset, or was committed without state.
        case other
        /// A cursor does not keep who has moved it.
        case unknown
    }

    package let offset: Int64
    let author: Author
    /// What a group keeps beside the offset; nil on a store.
    package let metadata: String?
    /// On a store: whether the cursor's positions in this topic were committed with a job's state.
    var hasState = false

    package init(_ offset: Int64, by author: Author, metadata: String? = nil) {
        self.metadata = metadata
        self.offset = offset
        self.author = author
    }
}

/// A topic whose settings are those of its model, or else the defaults, where it states none.
package struct TopicRequest: Sendable {
    package let name: String
    /// -1 for the default of the cluster, or one partition in a store.
    package let partitions: Int
    /// A store ignores it.
    package var replicas: Int?
    package var isCompacted = false
    /// In milliseconds, or -1 for no limit. A compacted topic has none unless it is stated.
    package var retention: Int64?
    package var model: String?
    /// Whether records get the time of the broker or the store, and not that of their writer.
    package var usesAppendTime = false
    /// A store's segments are never smaller than its batches.
    package var segmentBytes: Int?
    /// Whether the cluster decides on the cleanup policy, unless `settings` has one.
    package var keepsDefaults = false
    /// Whether the topic is synced even in a cluster that opts out, and even if it exists already. A store ignores it.
    package var isSynced = false
    /// Whether it gets three replicas and a minimum of two where there are enough brokers, whatever the defaults are.
    package var isReplicated = false
    /// Further settings by Kafka's names, which are ASCII. A store ignores them.
    package var settings: [String: String] = [:]

    package init(_ name: String, partitions: Int) {
        (self.name, self.partitions) = (name, partitions)
    }

    package var cleanup: TopicSettings.Cleanup {
        !isCompacted ? .delete : retention ?? -1 < 0 ? .compact : .compactAndDelete
    }
}

/// The largest batch that a topic takes.
package struct RecordLimit: Sendable {
    package let bytes: Int
    /// Whether the limit counts compressed bytes, so that a larger record may fit.
    package let isAfterCompression: Bool

    package init(bytes: Int, isAfterCompression: Bool) {
        (self.bytes, self.isAfterCompression) = (bytes, isAfterCompression)
    }
}

/// A job or one of its steps, with all topics that it is known to have read.
package struct StageInputs: Sendable {
    package let name: String
    let stateTopic: String
    package var topics: [String]
}

/// What a `WorkFeed` reads, and under which name.
package struct WorkRequest: Sendable {
    /// Gives each partition of a job's state one owner: instances of different shapes never work at the
    /// same time. The feed delivers nothing until those of other shapes have stopped.
    package struct StateClaim: Sendable {
        package let stateTopic: String
        /// Equal for instances that may share the job's partitions.
        package let shape: Bytes
        /// Throws if this instance could never follow running instances of the given shape.
        package let admit: @Sendable (Bytes) throws -> Void
        /// The steps that an instance of the given shape runs beside this stage; none for a step.
        package let steps: @Sendable (Bytes) throws -> [StageInputs]
        /// Gets the reason when the instance begins to wait for others, and nil when that ends.
        package let onWait: @Sendable (String?) -> Void
    }

    package let topics: [String]
    package let name: String
    package let instance: String?
    package var stateDirectory: String?
    /// For a stage of a job: the job's name, and those of `topics` that no step writes.
    var job: (name: String, inputs: [String])?
    /// nil without state. With it, the feed delivers no records of an assignment before `begin`.
    package var claim: StateClaim?
    /// The records before these offsets need not be delivered.
    package var firstOffsets: [Place: Int64] = [:]
    /// Whether only the ownership of the partitions matters. If records are lost, the assignment then ends, and the feed
    /// goes on.
    package var isLease = false
    /// Whether the work ends at the logs' ends. Positions are then checked before they are delivered,
    /// because one that is past a truncation may look finished.
    package var stopsAtEnd = false
}

/// What `EventBackend.process` reads, and what it does with each record.
package struct ProcessRequest: Sendable {
    /// Waits for so many milliseconds. Returns false as soon as the record's partition is given up.
    package typealias Pause = @Sendable (Int64) async throws -> Bool

    package let topic: String
    package let name: String
    package let stop: StopPoint
    /// With 1, the records of a partition are handled in order. Otherwise those of a key are.
    package let concurrency: Int
    /// They pass on the bytes, and have the asynchronous steps of the handler's codecs.
    package let codecs: (key: RecordCodec<RecordBytes?>, value: RecordCodec<RecordBytes?>)
    /// Returns false if the record is not finished, because a pause was cut short.
    package let handler: @Sendable (LogRecord, Pause) async throws -> Bool

    package var reading: ReadRequest {
        ReadRequest(
            topic: topic, start: .named(name, otherwise: .earliest), stop: stop,
            passesTruncations: true)
    }
}

/// What a `RecordFeed` reads.
package struct ReadRequest: Sendable {
    package enum Start: Sendable {
        /// All partitions, from these offsets. Those beyond the list are read from their beginning.
        case offsets([Int64])
        /// One partition, up to the end of every transaction that has written to it so far.
        case state(partition: Int, from: Int64?)
        /// One partition, at least at these offsets.
        case range(partition: Int, Range<Int64>)
        /// From the name's positions, which are first stored if it has none.
        case named(String, otherwise: ReadPosition)
    }

    package let topic: String
    package let start: Start
    package let stop: StopPoint
    /// Whether the feed warns and goes on if a partition loses records that it has delivered. Otherwise
    /// it throws `offsetOutOfRange`, which a reader needs that keeps a copy of the topic.
    package let passesTruncations: Bool
    /// Whether the feed ends when it has had to connect again. A broker that was started on an older disk can have other
    /// records at the same offsets, and no leader epoch shows that.
    package var endsAtReconnect = false

    package init(topic: String, start: Start, stop: StopPoint, passesTruncations: Bool = false) {
        (self.topic, self.start, self.stop) = (topic, start, stop)
        self.passesTruncations = passesTruncations
    }
}

/// The committed records of one topic, for one task at a time.
package protocol RecordFeed: Sendable {
    /// Waits for records. Returns nil at the stop point, and may return none if positions have moved.
    /// For a named feed, the call says that all earlier records are done.
    nonisolated(nonsending) func next(limit: Int?) async throws -> [LogRecord]?

    /// The offset after what `next` has returned, by partition. It passes transaction markers.
    var positions: [Int: Int64] { get }

    /// Notes that the records before these offsets are done.
    func markDone(_ offsets: [Int: Int64])
    /// Stores what is done. A named feed also does so from time to time, and when its scope ends.
    func commit() async throws
}

/// The committed records of a job's inputs, and the transactions that move its positions.
///
/// An *assignment* is a time in which the feed has the same partitions and delivers each record once. A
/// new assignment begins at the committed positions, or where a log was truncated below its position.
package protocol WorkFeed: Sendable {
    /// Delivers what has arrived.
    ///
    /// - Parameter milliseconds: how long to wait for a record first; nil for no limit. The wait may
    ///   end earlier without one.
    nonisolated(nonsending) func next(within milliseconds: Int64?) async throws -> Arrival

    /// Starts to deliver an assignment of a job with state, from these offsets.
    ///
    /// - Returns: false if the assignment is over.
    func begin(_ assignment: Int, at offsets: [Place: Int64]) async throws -> Bool

    /// Delivers nothing from these partitions, and goes on with all others.
    func pause(only places: Set<Place>)

    /// Where readers stop now, in partitions of any topic.
    ///
    /// - Parameter includingOpen: whether to go past open transactions. A commit returns before its
    ///   markers are written, so only such an end is after all that has been committed.
    func ends(of places: [Place], includingOpen: Bool) async throws -> [Place: Int64]

    /// Where the logs were truncated, in the partitions that have lost records which this name has read.
    ///
    /// - Parameter taken: how far a sink's target has come. In other places only the leader epoch of the
    ///   position counts, because a state must not go on at an offset that is a guess.
    func truncations(in places: [Place], taken: [Place: Int64]) async throws -> [Place: Int64]

    /// Keeps the partitions from moving to another instance until `release`.
    ///
    /// - Returns: false if the assignment is over. Nothing is held then.
    func hold(assignment: Int) -> Bool
    func release()

    /// Writes the records and moves the positions, atomically.
    ///
    /// - Returns: the offset after the last record of each part that names its partition, if known.
    ///   nil if the transaction has failed for a reason that passes, which ends the assignment.
    func commit(_ output: EventOutput, positions: [Place: Int64], stamps: [Place: String])
        async throws -> [Place: Int64]?
}

/// What one call of `WorkFeed.next` delivers.
package struct Arrival: Sendable {
    package let assignment: Int
    /// For each partition of the assignment, the offset after what has been delivered. nil while the
    /// feed does not know all of its partitions and their positions; `records` may come before that.
    package let positions: [Place: Int64]?
    package let records: [(place: Place, records: RecordChunk)]

    package init(
        assignment: Int, positions: [Place: Int64]?, records: [(place: Place, records: RecordChunk)]
    ) {
        (self.assignment, self.positions, self.records) = (assignment, positions, records)
    }
}
