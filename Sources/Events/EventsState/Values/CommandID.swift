internal import ApusEvents
internal import ApusPrimitives

/// Names one command, so that it is applied once however often it is submitted, by any instance.
///
/// A state cannot keep all ids for ever. By an id's time it knows whether it may have forgotten it, and then throws instead of
/// applying the command. So a retry must use the same time: store the whole id, or take the time from your own data.
public struct CommandID: Sendable, Hashable, Codable {
    /// Unique among the commands of a state. It has at most 200 bytes.
    public let name: String
    /// When the command came about, in milliseconds since 1970.
    public let createdAt: Int64

    /// Creates a random one, with the present time.
    public init() {
        let runtime = EventRuntime.system
        self.init("\(UUID128.random(runtime.world.random))", createdAt: runtime.wallTime)
    }

    /// Creates one from a name of your own, such as an order's number.
    public init(_ name: String, createdAt: Int64) {
        self.name = name
        self.createdAt = createdAt
    }
}
