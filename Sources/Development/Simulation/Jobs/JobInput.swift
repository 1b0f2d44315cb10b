internal import ApusPrimitives

/// The value of a record that a generated job reads or writes.
enum JobValue: Hashable, Sendable {
    case number(Int64)
    case null
    case undecodable

    init(_ bytes: [UInt8]?) {
        guard let bytes, bytes.count == 8 else {
            self = bytes == nil ? .null : .undecodable
            return
        }
        self = .number(bytes.reduce(0) { $0 << 8 | Int64($1) })
    }

    var bytes: [UInt8]? {
        switch self {
        case .number(let number): (0..<8).map { UInt8(truncatingIfNeeded: number >> (56 - 8 * $0)) }
        case .null: nil
        case .undecodable: [1, 2, 3]
        }
    }
}

struct JobRecord: Hashable, Sendable {
    let topic: String
    let partition: Int
    let key: String
    let value: JobValue
    let timestamp: Int64

    /// Whether its timestamp is in the future, or the time in its value.
    var isFromFuture: Bool {
        guard case .number(let number) = value else { return timestamp >= JobPlan.future }
        return JobArithmetic.eventTime(of: number) >= JobPlan.future
    }
}

/// Records that are written together.
struct JobWrite: Sendable {
    enum Kind {
        /// One after the other.
        case plain
        case committed
        /// The transaction stays open for so long, while later writes go on.
        case aborted(afterMilliseconds: Int64)
    }

    let kind: Kind
    let records: [JobRecord]

    var isAborted: Bool { if case .aborted = kind { true } else { false } }
}

/// Generates the input of a job in the order of its turns.
///
/// A record's *turn* is the largest event time in its partition so far. Each *run* has a new turn and one
/// partition: its first record has that time, and the others jump back. A record from the future is never the
/// first of its run, so it has a place in the order of turns even if it has no turn of its own.
struct JobInput {
    private let plan: JobPlan
    private var random: SeededRandom
    private let keys: [String]
    private var turn: Int64 = 1_000_000
    private var extraTurn: Int64 = 0

    init(for plan: JobPlan, seed: UInt64) {
        (self.plan, random) = (plan, SeededRandom(seed: seed))
        keys = Array(JobArithmetic.keys.prefix(3 + random.below(5)))
    }

    /// - Parameter mayUseExtra: whether it may have records of the topic `JobPlan.extra`.
    mutating func next(mayUseExtra: Bool) -> JobWrite {
        let topics = plan.topics.filter {
            $0.name != JobPlan.loop && (mayUseExtra || $0.name != JobPlan.extra)
        }
        let isTransaction = random.chance(4)
        var (records, jumpsBack): ([JobRecord], Bool) = ([], false)
        for _ in 0...(isTransaction ? random.below(4) : 0) {
            let run = run(in: topics[random.below(topics.count)])
            records += run
            if run.count > 1 { jumpsBack = true }
        }
        if isTransaction, random.chance(3) {
            let time = Int64(random.below([1, 30, 300][random.below(3)]))
            return JobWrite(kind: .aborted(afterMilliseconds: time), records: records)
        }
        // Records of one turn that take different ways have an order only if they appear together.
        let isAtomic = isTransaction || (jumpsBack && plan.hasForks)
        return JobWrite(kind: isAtomic ? .committed : .plain, records: records)
    }

    private mutating func run(in topic: JobPlan.Topic) -> [JobRecord] {
        let key = keys[random.below(keys.count)]
        if topic.name == JobPlan.extra {
            extraTurn += 1
            return [record(key, at: extraTurn, in: topic)]
        }
        turn += Int64(1 + random.below(random.chance(15) ? 400 : 20))
        if plan.hasQuietAfter, random.chance(10) {
            turn += JobPlan.quietMilliseconds / Int64(1 + random.below(2))
        }
        var records = [record(key, at: turn, in: topic)]
        if topic.hasTimeInValue, records[0].value == .undecodable { return records }
        let neighbours = keys.filter { partition(of: $0, in: topic) == records[0].partition }
        while random.chance(4) {
            let back = Int64(random.below([1, 30, 500][random.below(3)]))
            let key = neighbours[random.below(neighbours.count)]
            let isFuture = plan.hasFutureRecords && random.chance(4)
            records.append(record(key, at: turn + (isFuture ? JobPlan.future : -back), in: topic))
        }
        return records
    }

    private mutating func record(_ key: String, at time: Int64, in topic: JobPlan.Topic)
        -> JobRecord
    {
        var value = JobValue.number(time * 1000 + Int64(random.below(1000)))
        var timestamp = time
        if plan.hasDeadLetters, topic.name != JobPlan.extra, random.chance(15) {
            value = random.chance(2) ? .null : .undecodable
        } else if topic.hasTimeInValue {
            timestamp = Int64(1 + random.below(2_000_000))
        }
        return JobRecord(
            topic: topic.name, partition: partition(of: key, in: topic), key: key, value: value,
            timestamp: timestamp)
    }

    private func partition(of key: String, in topic: JobPlan.Topic) -> Int {
        topic.hasOtherPartitioner
            ? key.utf8.reduce(0) { $0 + Int($1) } % topic.partitions
            : Bytes(key).partition(among: topic.partitions)
    }
}
