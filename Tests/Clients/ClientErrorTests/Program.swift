import ApusClient
import ApusPrimitives
import ApusWireProtocol

@testable import ApusSimulation

/// A way to use the client. All but `admin` run until they are stopped.
enum Program: Sendable, CustomStringConvertible {
    case send
    case read
    case consume(ConsumerSettings.GroupProtocol)
    case transform
    case work
    case admin(AdminCall)

    static let all =
        [.send, .read, .consume(.classic), .consume(.consumer), .transform, .work]
        + AdminCall.all.map(Program.admin)

    static let topic = KafkaTopic<String?, String>("t", key: .utf8, value: .utf8)

    var description: String {
        switch self {
        case .send: "send"
        case .read: "read"
        case .consume(let kind): kind == .classic ? "consume (classic)" : "consume (KIP-848)"
        case .transform: "transform"
        case .work: "work"
        case .admin(let call): "admin \(call.api)"
        }
    }

    /// Whether its faults are tried with this program. What programs have in common is tried with
    /// some of them.
    func tries(_ api: APIKey) -> Bool {
        let connecting: [APIKey] = [.apiVersions, .saslHandshake, .saslAuthenticate]
        switch self {
        case .admin(let call): return api == call.api
        case .consume(.classic): return api != .fetch
        case .consume: return !connecting.contains(api) && api != .offsetForLeaderEpoch
        case .transform:
            let ofConsumer: [APIKey] = [
                .fetch, .offsetForLeaderEpoch, .offsetFetch, .joinGroup, .syncGroup, .leaveGroup,
            ]
            return !ofConsumer.contains(api)
        case .send, .work: return true
        case .read: return !connecting.contains(api)
        }
    }

    func start(in trial: Trial) {
        if case .consume(let kind) = self { trial.settings.consumer.groupProtocol = kind }
        if tries(.saslHandshake) {
            trial.settings.security = KafkaSecurity(login: .plain("user", password: "secret"))
        }
        trial.start { try await run($0, $1) }
    }

    private func run(_ trial: Trial, _ kafka: Kafka) async throws {
        let topic = Self.topic
        @Sendable func handle(_ record: ConsumerRecord<String?, String>) async {
            await trial.process.sleep(400...400)
            trial.handled.append(record.offset)
        }
        switch self {
        case .send: try await Self.send(trial, kafka)
        case .read:
            let starts = [KafkaPartition("t", 0): ReadStart.earliest]
            try await kafka.read(starts, key: topic.key, value: topic.value) { records in
                for try await record in records { await handle(record) }
            }
        case .consume:
            try await kafka.consume(topic, group: "g") { records in
                for try await record in records { await handle(record) }
            }
        case .transform:
            try await kafka.transform(topic, group: "g", transactionalID: "x") { batch, output in
                for record in batch {
                    await handle(record)
                    try await output.enqueue(record.value, to: topic)
                }
            }
        case .work: try await kafka.work(on: topic, shareGroup: "g") { await handle($0) }
        case .admin(let call): try await call.run(Admin(kafka.cluster))
        }
    }

    /// Goes on after a record has failed.
    private static func send(_ trial: Trial, _ kafka: Kafka) async throws {
        while true {
            let value = "\(trial.results.count)"
            do {
                _ = try await kafka.send(value, to: topic)
                trial.results.append((value, nil))
            } catch let error as KafkaError {
                trial.results.append((value, error))
            }
            await trial.process.sleep(1500...1500)
            try Task.checkCancellation()
        }
    }

    /// Whether it has done all that there is to do.
    func isComplete(in trial: Trial) -> Bool {
        let (log, offsets) = (trial.broker.log, ModelLog.offsets)
        switch self {
        case .send: return trial.results.count >= 3 && trial.results.last?.failure == nil
        case .read: return trial.handled.last == offsets.last
        case .consume, .transform: return log.committed == offsets.upperBound
        case .work: return log.accepted.count == offsets.count
        case .admin: return false
        }
    }

    /// What was skipped, lost or written twice; nil if nothing was.
    func damage(in trial: Trial) -> String? {
        let (log, first) = (trial.broker.log, ModelLog.offsets.lowerBound)
        let finished = first..<max(log.committed, first)
        switch self {
        case .send:
            let isRight = trial.results.allSatisfy { value, failure in
                let copies = log.written.count { $0 == value }
                return failure.map { copies <= ($0.isOutcomeUnknown ? 1 : 0) } ?? (copies == 1)
            }
            return isRight ? nil : "the log has \(log.written) after \(trial.results)"
        case .read, .consume:
            let handled = Set(trial.handled).sorted()
            let isRight =
                handled.elementsEqual(ModelLog.offsets.prefix(handled.count))
                && finished.count <= handled.count
            return isRight ? nil : "it handled \(trial.handled), and committed \(log.committed)"
        case .transform:
            let isRight = log.written == finished.map { "\($0)" }
            return isRight ? nil : "it wrote \(log.written), and committed \(log.committed)"
        case .work:
            return log.accepted.isSubset(of: trial.handled) ? nil : "it accepted unhandled records"
        case .admin: return nil
        }
    }
}
