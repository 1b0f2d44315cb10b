internal import ApusPrimitives

extension Kafka {
    /// Creates a client that `run` closes, for a service that sets up its parts before it starts them.
    /// It can be used at once, and connects when it is first used.
    ///
    ///     let kafka = try Kafka(KafkaSettings("localhost:9092"))
    ///     group.addTask { try await kafka.run() }
    ///
    /// - Throws: a `KafkaError` for invalid settings.
    public convenience init(_ settings: KafkaSettings) throws {
        try self.init(
            settings, world: .posix(log: NoLog()), waitsForStart: true,
            unheardReports: StandardErrorLog(minimum: .warn))
    }

    /// Waits until its task is cancelled. It then sends the records that are still waiting, and closes
    /// the client within `closeTimeout`. A client from `init` keeps its connections until then.
    ///
    /// - Throws: a `KafkaError` for records that could not be delivered while closing.
    public func run() async throws {
        let (never, open) = AsyncStream<Never>.makeStream()
        defer { open.finish() }
        for await _ in never {}
        try await close()
    }
}
