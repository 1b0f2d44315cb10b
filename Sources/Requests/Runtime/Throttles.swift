package import ApusMetadata
package import ApusNetworking
package import ApusPrimitives
package import ApusSettings
internal import ApusWireProtocol
internal import Synchronization

/// Holds a broker's clients to their quotas (KIP-13, KIP-124, KIP-612). Callable from any thread.
///
/// A request is carried out and answered at once. The answer says how long the client has to wait, and its connection
/// is muted for that long (KIP-219). In a cluster without quotas a request costs one atomic load here.
package final class Throttles: Sendable {
    /// A longer debt is not forgotten: it delays the next request, too.
    static let longestDelay: Int32 = 300_000

    private struct State {
        var quotas = ClientQuotas()
        var rates = ConnectionRates()
    }

    private let connections: ConnectionLimits
    private let clock: any Clock
    private let hasQuotas = Atomic<Bool>(false)
    private let state = Guarded(State())
    private let ledger = Guarded(QuotaLedger())

    package init(
        _ connections: ConnectionLimits, _ configuration: BrokerConfiguration, clock: any Clock
    ) {
        self.connections = connections
        self.clock = clock
        use(configuration)
    }

    /// Takes over the settings `max.connection*`.
    package func use(_ configuration: BrokerConfiguration) {
        connections.use(configuration)
        let rate = configuration.layers.values.int("max.connection.creation.rate")
        state.withLock { state in
            state.rates.total = rate == Int32.max ? nil : rate
            connections.change(rates: state.rates)
        }
    }

    /// Takes over the quotas of the metadata. One call at a time.
    package func use(_ quotas: ClientQuotas) {
        if state.withLock({ $0.quotas }) == quotas { return }
        let rates = quotas.connectionRates
        state.withLock { state in
            state.quotas = quotas
            (state.rates.perAddress, state.rates.overrides) = rates
            connections.change(rates: state.rates)
        }
        hasQuotas.store(!quotas.isEmpty, ordering: .relaxed)
    }

    package var isEmpty: Bool { !hasQuotas.load(ordering: .relaxed) }

    /// Begins to count a request; nil where there are no quotas.
    func begin(_ head: RequestHead) -> Usage? {
        isEmpty ? nil : Usage(head, self)
    }

    /// Returns the delay in milliseconds.
    private func charge(_ amount: Int, to quota: Quota?) -> Int32 {
        guard let quota else { return 0 }
        let now = clock.monotonic()
        return min(ledger.withLock { $0.charge(amount, to: quota, at: now) }, Self.longestDelay)
    }

    /// What one request takes of its client's quotas.
    final class Usage: Sendable {
        private let throttles: Throttles
        private let began: MonotonicTime
        private let time: Quota?
        private let bandwidth: Quota?

        fileprivate init(_ head: RequestHead, _ throttles: Throttles) {
            let quotas = throttles.state.withLock { $0.quotas }
            func quota(_ kind: QuotaKind) -> Quota? {
                quotas.quota(kind, user: head.principal.name, clientID: head.clientID ?? "")
            }
            self.throttles = throttles
            began = throttles.clock.monotonic()
            time = quota(.requestPercentage)
            bandwidth =
                switch head.apiKey {
                case .produce: quota(.producerByteRate)
                case .fetch, .shareFetch: quota(.consumerByteRate)
                default: nil
                }
        }

        /// Charges a Produce. Returns false where the debt is beyond the longest delay: a client gets there by taking a new
        /// connection for each request.
        func mayProduce(_ bytes: Int) -> Bool {
            if throttles.charge(0, to: bandwidth) == Throttles.longestDelay { return false }
            _ = throttles.charge(bytes, to: bandwidth)
            return true
        }

        /// The handler has returned. Time that the request waits after this is not counted.
        func handled() {
            _ = throttles.charge(
                Int(throttles.clock.monotonic().nanoseconds - began.nanoseconds), to: time)
        }

        /// Bytes of records that a Fetch may take: a second's worth, or none while the client is in debt.
        var fetchAllowance: Int {
            guard let bandwidth else { return .max }
            if throttles.charge(0, to: bandwidth) > 0 { return 0 }
            return max(Int(exactly: bandwidth.value.rounded(.up)) ?? .max, 1)
        }

        /// Milliseconds that the client has to wait.
        func delay(fetched bytes: Int = 0) -> Int32 {
            max(throttles.charge(bytes, to: bandwidth), throttles.charge(0, to: time))
        }

        /// The same after this answer, in which the controller may have asked for a delay of its own.
        func delay<Response: ResponseMessage>(after response: Response) -> Int32 {
            var bytes = 0
            for topic in (response as? FetchResponse)?.responses ?? [] {
                for partition in topic.partitions { bytes += partition.records?.count ?? 0 }
            }
            if Response.apiKey == .shareFetch, let shared = response as? ShareFetchResponse {
                bytes = shared.responses.flatMap(\.partitions).reduce(0) {
                    $0 + ($1.records?.count ?? 0)
                }
            }
            return max(delay(fetched: bytes), min(response.throttleTimeMs, Throttles.longestDelay))
        }
    }
}
