import ApusNetworking
import ApusPrimitives
import ApusTestSupport
import ApusWireProtocol
import Testing

@testable import ApusClient

@Suite("A client's connections keep order, and its scope owns them")
struct ConnectionRuleTests {
    private func connect(_ kafka: Kafka, for purpose: Cluster.Purpose = .producing) async throws
        -> BrokerConnection
    {
        try await kafka.cluster.connection(
            to: BrokerID(0), for: purpose, by: kafka.cluster.deadline)
    }

    @Test("requests leave in the order of the calls, from any thread and through a throttle time")
    func order() async throws {
        let fake = try ScriptedCluster()
        let (arrived, completed) = (Shared<[Int32]>([]), Shared<[Int32]>([]))
        fake.script { _, request in
            guard request.key == .heartbeat else { return nil }
            let number = try request.read(HeartbeatRequest.self).generationId
            arrived.change { $0.append(number) }
            var response = HeartbeatResponse()
            response.throttleTimeMs = number % 50 == 0 ? 5 : 0
            return request.reply(response)
        }
        try await withKafka(fake.settings) { kafka in
            let (connection, next) = (try await connect(kafka), Shared<Int32>(0))
            @Sendable func send(thenAnother: Bool) {
                next.change { next in
                    var request = HeartbeatRequest()
                    request.generationId = next
                    try? connection.send(request, by: kafka.cluster.deadline) { [next] result in
                        if case .success = result { completed.change { $0.append(next) } }
                        if thenAnother { send(thenAnother: false) }
                    }
                    next += 1
                }
            }
            for _ in 0..<200 { send(thenAnother: true) }
            try await eventually { completed.now.count == 400 }
        }
        #expect(arrived.now == Array(0..<400) && completed.now == Array(0..<400))
    }

    @Test("a request that waits delays no other purpose, and cancellation ends its wait")
    func cancellation() async throws {
        let fake = try ScriptedCluster()
        try await withKafka(fake.settings) { kafka in
            let connection = try await connect(kafka, for: .dedicated(ObjectIdentifier(kafka)))
            let waiting = Task {
                try await connection.call(FetchRequest(), by: kafka.cluster.deadline)
            }
            try await eventually { fake.count(.fetch) == 1 }
            #expect(try await kafka.cluster.describe(topics: []).brokers.count == 1)
            waiting.cancel()
            await #expect(throws: CancellationError.self) { try await waiting.value }
            #expect(connection.isUsable)
            await kafka.cluster.hangUp(of: ObjectIdentifier(kafka))
            try await eventually { !connection.isUsable }
        }
    }

    @Test("cancellation ends the wait for a broker that accepts and never responds")
    func cancelledConnecting() async throws {
        let fake = try ScriptedCluster()
        fake.script { _, _ in .silence }
        let scope = Task { [settings = fake.settings] in
            try await withKafka(settings) { _ = try await $0.cluster.describe(topics: []) }
        }
        try await eventually { fake.count(.apiVersions) == 1 }
        scope.cancel()
        await #expect(throws: CancellationError.self) { try await scope.value }
    }

    /// Asks a silent broker when it is closed, and ignores its deadline.
    private final class Stubborn: KafkaPart {
        let connection: BrokerConnection
        let wasCancelled = Shared<Bool?>(nil)
        init(_ connection: BrokerConnection) { self.connection = connection }

        func close(by deadline: MonotonicTime) async throws {
            wasCancelled.change { $0 = Task.isCancelled }
            _ = try await connection.call(HeartbeatRequest(), by: MonotonicTime(nanoseconds: .max))
        }
    }

    @Test("rule 20: closing keeps its deadline when brokers are silent")
    func closingDeadline() async throws {
        let fake = try ScriptedCluster()
        var settings = fake.settings
        settings.closeTimeout = .milliseconds(20)
        let error = await #expect(throws: KafkaError.self) {
            try await withKafka(settings) { kafka in
                let connection = try await connect(kafka)
                _ = try kafka.part(Stubborn.self) { Stubborn(connection) }
            }
        }
        #expect(error?.message == "closing took longer than 20 ms")
    }

    @Test("rule 20: a cancelled scope still closes its parts")
    func cancelledScope() async throws {
        let fake = try ScriptedCluster()
        fake.script { _, request in
            request.key == .heartbeat ? request.reply(HeartbeatResponse()) : nil
        }
        let part = try await Task { [settings = fake.settings] in
            try await withKafka(settings) { kafka in
                let connection = try await connect(kafka)
                unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
                return try kafka.part(Stubborn.self) { Stubborn(connection) }
            }
        }.value
        #expect(part.wasCancelled.now == false && fake.count(.heartbeat) == 1)
    }

    @Test("rule 20: use after closing throws, and nothing outlives the scope")
    func afterClosing() async throws {
        let fake = try ScriptedCluster()
        let pending = Shared<Bool?>(nil)
        weak var cluster: Cluster?
        do {
            let (kafka, connection, events) = try await withKafka(fake.settings) { kafka in
                let connection = try await connect(kafka)
                kafka.cluster.tasks.start { await kafka.cluster.pause(milliseconds: 600_000) }
                try connection.send(FetchRequest(), by: kafka.cluster.deadline) { result in
                    pending.change { $0 = (try? result.get()) == nil }
                }
                return (kafka, connection, kafka.events)
            }
            cluster = kafka.cluster
            #expect(pending.now == true && !connection.isUsable)
            for await _ in events {}
            #expect(try await errorKind { _ = try await connect(kafka) } == .closed)
            #expect(
                try await errorKind { try await kafka.cluster.timers.sleep(milliseconds: 600_000) }
                    == .closed)
            #expect(
                try await errorKind { _ = try kafka.part(Stubborn.self) { Stubborn(connection) } }
                    == .closed)
            await #expect(throws: ClientError.self) {
                try await connection.call(HeartbeatRequest(), by: kafka.cluster.deadline)
            }
        }
        try await eventually { cluster == nil }
    }

    /// Any bytes as the body of a Metadata response.
    private struct Raw: ResponseMessage {
        static let apiKey = APIKey.metadata
        static let versions = MetadataResponse.versions
        static let firstFlexibleVersion = MetadataResponse.firstFlexibleVersion
        var bytes: [UInt8] = []
        init(_ bytes: [UInt8]) { self.bytes = bytes }
        init() {}
        init(from reader: inout ByteReader, version: Int16) {}
        func encode(into writer: inout ByteWriter, version: Int16) {
            for byte in bytes { writer.write(byte) }
        }
    }

    @Test(
        "rule 21: a truncated response, a negative count and a huge length are errors",
        arguments: [
            [], [0, 0, 0, 0, 0], [0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x07],
            [0, 0, 0, 0, 2, 0, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0x0f],
        ] as [[UInt8]])
    func malformed(body: [UInt8]) async throws {
        let fake = try ScriptedCluster()
        fake.script { _, request in request.key == .metadata ? request.reply(Raw(body)) : nil }
        let kind = try await errorKind {
            try await withKafka(fake.settings) { _ = try await $0.cluster.describe(topics: []) }
        }
        #expect(kind == .malformedResponse && fake.count(.metadata) == 1)
    }

    @Test("rule 21: a response that skips a request ends the connection")
    func skipped() async throws {
        let fake = try ScriptedCluster()
        try await withKafka(fake.settings) { kafka in
            let (connection, deadline) = (try await connect(kafka), kafka.cluster.deadline)
            try connection.send(HeartbeatRequest(), by: deadline) { _ in }
            let error = await #expect(throws: ClientError.self) {
                try await connection.call(MetadataRequest(), by: deadline)
            }
            #expect(error?.description.contains("unexpected response") == true)
        }
    }
}
