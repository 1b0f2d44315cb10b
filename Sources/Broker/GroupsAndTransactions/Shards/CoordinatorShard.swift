package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// A coordinator's state machine for one partition of the topic that it keeps: that of groups and
/// their offsets, of transactions, or of share partitions. Performs no I/O.
///
/// The cycle, for each request and timer: a *step* decides and returns effects; the records among
/// them are appended by the driver and come back through `appended`, which replays them and goes
/// on; answers leave once they are committed. What is durable changes only by `replay`, at run time
/// and on load alike; nothing that was not appended is ever seen in it.
///
/// States: *loading* (from its making on; takes `replay` and `replayEnd` only) and *active* (from
/// `activate` on). When the partition's leadership goes, the shard is thrown away; the driver
/// answers who waits.
///
/// Order: steps come one after another, from one owner at a time; effects are carried out in their
/// order before the next step, and what follows from an `append` before the effects after it.
package protocol CoordinatorShard: ~Copyable, Sendable {
    associatedtype Record: KeyedRecord
    associatedtype Append: ShardAppend
    associatedtype Answer: ShardAnswer
    associatedtype Timer: Hashable, Sendable
    /// What the shard wants done outside of it, beside answers.
    associatedtype Order: Sendable
    associatedtype Overview: Sendable

    typealias Effect = ShardEffect<Append, Answer, Timer, Order>

    /// What is coordinated, for the operator, as in "groups".
    static var subject: String { get }
    /// The metadata. The driver keeps it up to date.
    var cluster: MetadataImage { get set }
    /// The state at one moment, for an onlooker. Taking it costs nothing.
    var overview: Overview { get }

    /// Takes in a record that lies in the log at `offset`.
    ///
    /// - Parameter producer: of the transaction that the record belongs to, if it does.
    mutating func replay(_ record: Record, at offset: Offset, producer: ProducerID?)
    /// Notes a record of a type that is not known, while loading.
    mutating func replayUnknown(key: Bytes, isTombstone: Bool)
    /// Takes in the marker that ends a producer's transaction.
    mutating func replayEnd(of producer: ProducerID, isCommit: Bool)
    /// Notes that records may have been lost after those that were replayed so far, while loading.
    mutating func replayLoss()
    /// Everything of the log has been replayed: steps may come.
    mutating func activate(at now: ShardTime) -> [Effect]
    /// Takes a step in place.
    mutating func perform(_ step: (inout Self) -> [Effect]) -> [Effect]
    /// The records lie in the log, from `offset` on.
    mutating func appended(_ append: Append, at offset: Offset, now: ShardTime) -> [Effect]
    /// The records could not be appended; nothing of them is in the log.
    ///
    /// - Parameter code: as a client is to see it.
    mutating func refused(_ append: Append, with code: ErrorCode, now: ShardTime) -> [Effect]
    /// A timer that was set has fired.
    mutating func fired(_ timer: Timer, at now: ShardTime) -> [Effect]
}

extension CoordinatorShard where Self: ~Copyable {
    package mutating func replayUnknown(key: Bytes, isTombstone: Bool) {}
    package mutating func replayLoss() {}
}

/// What the driver of a shard does for it, in order.
package enum ShardEffect<
    Append: Sendable, Answer: Sendable, Timer: Hashable & Sendable, Order: Sendable
>: Sendable {
    /// Append the records to the shard's partition in one batch; then, before any other step, tell
    /// the shard with `appended` or `refused`, and carry out what that returns before the rest.
    case append(Append)
    /// Send the answer once everything appended so far is committed. When that fails (the
    /// partition has another leader now), refuse the request.
    case answer(ShardTicket, Answer)
    /// Carry out the order once everything appended so far is committed, however long that takes.
    case order(Order)
    /// Call `fired` at the time or a little later. Takes the place of an earlier timer of the key.
    case setTimer(Timer, at: MonotonicTime)
    /// Forget the timer. One that has fired meanwhile does no harm.
    case cancelTimer(Timer)
    /// A line for the operator.
    case note(LogLevel, String)
}

/// Records that belong together, and what follows when they are in the log.
package protocol ShardAppend: Sendable {
    /// In the order in which they must lie in the log. Never empty.
    var encodedRecords: [EncodedRecord] { get }
    /// In whose transaction they are written; nil for what counts at once.
    var transaction: TransactionalWrite? { get }
}

/// A record as it lies in the log.
package struct EncodedRecord: Sendable {
    package let key: Bytes
    /// nil for a tombstone.
    package let value: Bytes?
}

package protocol ShardAnswer: Sendable {
    /// What is in it, whichever it is.
    var content: any Sendable { get }
}
