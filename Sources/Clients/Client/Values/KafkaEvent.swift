internal import Synchronization

/// Something that the client reports, for a log. The client itself prints nothing.
public struct KafkaEvent: Sendable, CustomStringConvertible {
    /// What happened. Later releases add kinds, so a `switch` needs a `default`.
    public struct Kind: Sendable, Hashable, CustomStringConvertible {
        /// The name of the kind, such as `connected`.
        public let description: String

        init(_ name: String) { description = name }

        /// A connection to a broker is open and authenticated.
        public static let connected = Kind("connected")
        /// A connection could not be opened.
        public static let connectionFailed = Kind("connectionFailed")
        /// A request for metadata has failed.
        public static let metadataFailed = Kind("metadataFailed")
        /// The client has forgotten the brokers, and starts again from the bootstrap servers.
        public static let rebootstrap = Kind("rebootstrap")
    }

    /// How much attention an event deserves. Levels compare in this order.
    public struct Level: Sendable, Hashable, Comparable, CustomStringConvertible {
        private let rank: Int
        /// The name of the level, such as `warning`.
        public let description: String

        /// Routine detail.
        public static let debug = Level(rank: 0, description: "debug")
        /// A normal change, such as a rebalance.
        public static let info = Level(rank: 1, description: "info")
        /// A failure that the client handles.
        public static let warning = Level(rank: 2, description: "warning")
        /// A failure that needs somebody's attention.
        public static let error = Level(rank: 3, description: "error")

        /// Whether `left` is less severe.
        public static func < (left: Self, right: Self) -> Bool { left.rank < right.rank }
    }

    /// What happened.
    public let kind: Kind
    /// How much attention it deserves.
    public let level: Level
    /// The details. They never hold a secret.
    public let message: String

    /// The level and the message.
    public var description: String { "\(level): \(message)" }
}

/// Hands a client's events to its streams. For any thread.
final class EventHub: Sendable {
    private struct State {
        var streams: [Int: AsyncStream<KafkaEvent>.Continuation] = [:]
        var nextNumber = 0
        var isClosed = false
    }

    private let state = Mutex(State())

    var hasListeners: Bool { state.withLock { !$0.streams.isEmpty } }

    /// The message is not built when nobody listens.
    func post(
        _ kind: KafkaEvent.Kind, _ level: KafkaEvent.Level, _ message: @autoclosure () -> String
    ) {
        let streams = state.withLock { $0.streams }
        if streams.isEmpty { return }
        let event = KafkaEvent(kind: kind, level: level, message: message())
        for stream in streams.values { stream.yield(event) }
    }

    func post(_ event: KafkaEvent) { post(event.kind, event.level, event.message) }

    func subscribe() -> AsyncStream<KafkaEvent> {
        let (stream, source) = AsyncStream<KafkaEvent>.makeStream(
            bufferingPolicy: .bufferingNewest(1024))
        let number: Int? = state.withLock { state in
            if state.isClosed { return nil }
            state.nextNumber += 1
            state.streams[state.nextNumber] = source
            return state.nextNumber
        }
        guard let number else {
            source.finish()
            return stream
        }
        source.onTermination = { [weak self] _ in
            _ = self?.state.withLock { $0.streams.removeValue(forKey: number) }
        }
        return stream
    }

    func close() {
        let streams = state.withLock { state in
            state.isClosed = true
            return state.streams
        }
        for stream in streams.values { stream.finish() }
    }
}
