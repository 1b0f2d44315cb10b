import ApusClient
import ApusNetworking
import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

/// One program with a real client against a `ModelBroker`, in virtual time.
///
/// `@unchecked Sendable`: all of it is touched by the thread that runs the agenda only.
final class Trial: @unchecked Sendable {
    typealias Body = @Sendable (Trial, Kafka) async throws -> Void

    let broker: ModelBroker
    let agenda = Agenda(seed: 1)
    let process: ClientProcess
    var settings = KafkaSettings(ModelBroker.endpoint.description)
    /// The offsets that the program was given, in order.
    var handled: [Int64] = []
    /// What became of each value that it sent.
    var results: [(value: String, failure: KafkaError?)] = []
    private(set) var events: [KafkaEvent] = []
    /// What ended the program, unless it was stopped.
    private(set) var thrown: (any Error)?
    let fabric: Fabric
    private let network: SimulatedNetwork

    init(_ plan: ModelBroker.Plan?, _ release: Release = .newest) throws {
        fabric = Fabric(agenda: agenda)
        fabric.weather = .calm
        network = SimulatedNetwork(
            fabric: fabric, host: ModelBroker.endpoint.host, lifetime: Lifetime(), loops: 1, seed: 1
        )
        broker = try ModelBroker(plan, release, on: network, agenda)
        let judge = Judge(clock: agenda.clock, trace: nil)
        process = ClientProcess("program", on: fabric, judge: judge, trace: nil, seed: 1)
        (settings.requestTimeout, settings.connectTimeout) = (.seconds(2), .seconds(2))
        (settings.operationTimeout, settings.closeTimeout) = (.seconds(8), .seconds(3))
        (settings.retryBackoff, settings.maximumRetryBackoff) = (.milliseconds(400), .seconds(3))
        (settings.producer.deliveryTimeout, settings.producer.linger) = (.seconds(8), .zero)
        settings.producer.maxBlock = .seconds(8)
        settings.consumer.sessionTimeout = .seconds(8)
        settings.consumer.maxPollInterval = .seconds(12)
        settings.consumer.heartbeatInterval = .seconds(1)
        settings.consumer.commitInterval = .seconds(1)
        settings.consumer.maxPollRecords = 1
        // So that a consumer that misses the committed offset skips records.
        settings.consumer.start = .latest
    }

    deinit {
        process.discard()
        network.die(isSilent: true)
        agenda.abandon()
        fabric.abandon()
    }

    var warnings: [KafkaEvent] { events.filter { $0.level >= .warning } }

    /// The client has reached its cluster before `body` begins. One that never has fails at once.
    func start(_ body: @escaping Body) {
        process.start(settings) { _ in
            false
        } program: { [unowned self] process, kafka in
            _ = try await kafka.cluster.describe(topics: [])
            broker.arm()
            await process.sleep(10...10)
            Task(executorPreference: process) { [weak self, stream = kafka.events] in
                for await event in stream { self?.events.append(event) }
            }
            do { try await body(self, kafka) } catch { if !Task.isCancelled { thrown = error } }
        }
    }

    /// Returns whether the program has ended or `isDone` holds within so many milliseconds.
    @discardableResult
    func run(for milliseconds: Int64, until isDone: () -> Bool = { false }) -> Bool {
        agenda.run(until: agenda.now.adding(milliseconds: milliseconds)) {
            process.hasEnded || isDone()
        }
    }

    /// Returns whether the program and its client end in time.
    @discardableResult
    func stop() -> Bool {
        process.stop()
        defer { agenda.run(until: agenda.now.adding(milliseconds: 1)) }
        return run(for: 15_000)
    }
}
