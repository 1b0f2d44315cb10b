internal import ApusHTTP
internal import ApusNetworking
internal import ApusPrimitives
internal import Synchronization

/// What the listeners have done since the start. Callable from any thread.
final class ServingMeters: Sendable {
    private struct Kind: Hashable {
        let part: Arrival.Part
        let status: Int
    }

    private let responses = Mutex<[Kind: Int64]>([:])
    let recordsWritten = Atomic<Int64>(0)
    let recordsFailed = Atomic<Int64>(0)
    let recordsRead = Atomic<Int64>(0)

    func countResponse(_ status: HTTPStatus, of part: Arrival.Part) {
        responses.withLock { $0[Kind(part: part, status: status.rawValue), default: 0] += 1 }
    }

    func metrics(logins: UserLogins, streams: Int) -> [GatewayMetric] {
        let counts = responses.withLock { $0 }.sorted {
            ($0.key.part.rawValue, $0.key.status) < ($1.key.part.rawValue, $1.key.status)
        }
        func metric(_ name: String, _ help: String, _ value: Int64) -> GatewayMetric {
            GatewayMetric(
                name: "apus_gateway_\(name)", help: help, isCounter: name.hasSuffix("_total"),
                samples: [([:], .signed(value))])
        }
        let (written, failed, read) = (
            recordsWritten.load(ordering: .relaxed), recordsFailed.load(ordering: .relaxed),
            recordsRead.load(ordering: .relaxed)
        )
        return [
            GatewayMetric(
                name: "apus_gateway_responses_total",
                help: "HTTP responses by listener and status.",
                isCounter: true,
                samples: counts.map { kind, count in
                    (["listener": kind.part.rawValue, "status": "\(kind.status)"], .signed(count))
                }),
            metric("records_written_total", "Records that brokers have acknowledged.", written),
            metric("records_failed_total", "Records that were sent and not acknowledged.", failed),
            metric("records_read_total", "Records that were read for callers.", read),
            metric("failed_logins_total", "Logins that a broker refused.", logins.failureCount),
            metric("user_clients", "Credentials that have a client.", Int64(logins.clientCount)),
            metric("streams", "Reads and streamed produce requests under way.", Int64(streams)),
        ]
    }
}
