// Whoever imports this module sees the log's own types too.
@_exported public import ApusEvents

/// A value that Apus keeps equal in all instances of a program, by applying the same commands to it in the same order.
///
///     struct Seats: ReplicatedState {
///         var holders: [Int: String] = [:]
///
///         mutating func apply(_ booking: Booking) -> Bool {
///             guard holders[booking.seat] == nil else { return false }
///             holders[booking.seat] = booking.name
///             return true
///         }
///     }
///
/// It must be a value type, and so must all that it contains.
public protocol ReplicatedState: Codable, Sendable {
    /// What changes the state. An enum suits several kinds of change.
    associatedtype Command: Codable & Sendable
    /// What `Replicated.submit` returns.
    associatedtype Output: Sendable

    /// Changes the state. Every instance calls this once for each command.
    ///
    /// The change must follow from the state and the command alone: not from a clock, from chance, or from the order in
    /// which a `Set` or a `Dictionary` iterates. To refuse a command, return a value that says so.
    mutating func apply(_ command: Command) -> Output
}

/// The settings of one instance of a replicated state. Instances may have different ones.
public struct ReplicatedStateOptions: Sendable {
    /// How long a call waits for the cluster.
    public var timeout = Duration.seconds(30)
    /// A snapshot is taken when the log has grown by this many bytes, or by the size of the last snapshot if that is more.
    public var snapshotBytes = 8 << 20
    /// How many of the newest `CommandID`s are kept at least, as long as they take under 24 MiB with their results.
    public var rememberedIDs = 100_000

    /// How long a topic must be missing before it counts as deleted. One broker may only be behind the others.
    package var missingTopicMilliseconds: Int64 = 10_000
    /// The size of a snapshot's records.
    package var chunkBytes = 256 << 10

    /// The defaults.
    public init() {}

    func check() throws {
        guard timeout >= .milliseconds(1), snapshotBytes > 0, rememberedIDs > 0 else {
            throw EventLogError(
                .invalidArgument, "timeout, snapshotBytes and rememberedIDs must be positive")
        }
    }
}
