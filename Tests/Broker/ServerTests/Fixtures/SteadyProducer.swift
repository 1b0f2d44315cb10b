import ApusPrimitives
import ApusWireProtocol
import Synchronization

/// Writes numbers to the first partition of a topic with acks=all, one after another, each until whoever leads has
/// acknowledged it. A thread of its own does so until `stop`.
final class SteadyProducer: Sendable {
    struct Outcome: Sendable {
        var acknowledged: [String] = []
        /// Codes with which a record was refused, before it was taken.
        var refusals: Set<Int16> = []
        var failure: String?
    }

    private let outcome = Mutex(Outcome())
    private let isStopped = Atomic<Bool>(false)
    private let thread = Mutex<PosixThread?>(nil)
    private let topic: String
    private let ports: [UInt16]

    /// - Parameter ports: of the cluster's nodes.
    init(_ topic: String, at ports: [UInt16]) throws {
        self.topic = topic
        self.ports = ports
        let started = try PosixThread(name: "producer") { [self] in run() }
        thread.withLock { $0 = started }
    }

    var count: Int { outcome.withLock { $0.acknowledged.count } }

    func stop() -> Outcome {
        isStopped.store(true, ordering: .relaxed)
        thread.withLock { thread in
            thread?.join()
            thread = nil
        }
        return outcome.withLock { $0 }
    }

    private func run() {
        do {
            let clients = try ports.map { try TestClient(port: $0) }
            var (node, number) = (0, 0)
            while !isStopped.load(ordering: .relaxed) {
                let code = try clients[node].produce(topic, batch(["\(number)"])).errorCode
                if code == 0 {
                    outcome.withLock { $0.acknowledged.append("\(number)") }
                    number += 1
                } else {
                    outcome.withLock { _ = $0.refusals.insert(code) }
                    node = (node + 1) % clients.count
                }
            }
        } catch {
            outcome.withLock { $0.failure = "\(error)" }
        }
    }
}
