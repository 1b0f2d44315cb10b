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
    /// How often the quotas have changed. Written under the lock of `state`.
    private let changes = Atomic<Int>(0)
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
            changes.wrappingAdd(1, ordering: .relaxed)
            (state.rates.perAddress, state.rates.overrides) = rates
            connections.change(rates: state.rates)
        }
        hasQuotas.store(!quotas.isEmpty, ordering: .relaxed)
    }

    package var isEmpty: Bool { !hasQuotas.load(ordering: .relaxed) }

    /// Begins to count a request; nil where there are no quotas.
    func begin(_ head: RequestHead, _ memo: inout ConnectionMemo) -> Usage? {
        if isEmpty { return nil }
        let client: Client
        if let last = memo.quotas, last.changes == changes.load(ordering: .relaxed) {
            client = last
        } else {
            client = Client(head, self)
            memo.keep(client)
        }
        return Usage(client: client, apiKey: head.apiKey, began: clock.monotonic())
    }

    /// The quotas of one user with one client id, until any quota changes.
    final class Client: Sendable {
        fileprivate let throttles: Throttles
        fileprivate let changes: Int
        fileprivate let time: Quota?
        fileprivate let produced: Quota?
        fileprivate let fetched: Quota?
        /// Of these three quotas. Used under the ledger's lock.
        private let timeBookmark = QuotaLedger.Bookmark()
        private let producedBookmark = QuotaLedger.Bookmark()
        private let fetchedBookmark = QuotaLedger.Bookmark()

        fileprivate init(_ head: RequestHead, _ throttles: Throttles) {
            let (quotas, changes) = throttles.state.withLock {
                ($0.quotas, throttles.changes.load(ordering: .relaxed))
            }
            func quota(_ kind: QuotaKind) -> Quota? {
                quotas.quota(kind, user: head.principal.name, clientID: head.clientID ?? "")
            }
            self.throttles = throttles
            self.changes = changes
            time = quota(.requestPercentage)
            produced = quota(.producerByteRate)
            fetched = quota(.consumerByteRate)
        }

        /// - Parameter quota: one of this client's.
        @inline(__always) fileprivate func charge(
            _ amount: Int, to quota: Quota, in ledger: inout QuotaLedger, at now: MonotonicTime
        ) -> Int32 {
            switch quota.kind {
            case .requestPercentage: ledger.charge(amount, to: quota, timeBookmark, at: now)
            case .producerByteRate: ledger.charge(amount, to: quota, producedBookmark, at: now)
            default: ledger.charge(amount, to: quota, fetchedBookmark, at: now)
            }
        }
    }

    /// What one request takes of its client's quotas.
    struct Usage: Sendable {
        fileprivate let client: Client
        fileprivate let apiKey: APIKey
        fileprivate let began: MonotonicTime

        /// Charges a Produce, and returns the milliseconds that the client has to wait as of now. Returns nil if the debt is
        /// beyond the longest delay: a client gets there by taking a new connection for each request.
        func admitProduce(_ bytes: Int) -> Int32? {
            client.throttles.ledger.withLock { ledger in
                var delay: Int32 = 0
                if let quota = client.produced {
                    delay = client.charge(bytes, to: quota, in: &ledger, at: began)
                    // A refused request is not charged, and a request is not refused for its own bytes.
                    if delay >= Throttles.longestDelay {
                        let before = client.charge(-bytes, to: quota, in: &ledger, at: began)
                        if before >= Throttles.longestDelay { return nil }
                        _ = client.charge(bytes, to: quota, in: &ledger, at: began)
                    }
                }
                guard let quota = client.time else { return min(delay, Throttles.longestDelay) }
                delay = max(delay, client.charge(0, to: quota, in: &ledger, at: began))
                return min(delay, Throttles.longestDelay)
            }
        }

        private var bandwidth: Quota? {
            switch apiKey {
            case .produce: client.produced
            case .fetch, .shareFetch: client.fetched
            default: nil
            }
        }

        /// Returns the delay in milliseconds.
        private func charge(_ amount: Int, to quota: Quota?) -> Int32 {
            guard let quota else { return 0 }
            let now = client.throttles.clock.monotonic()
            let delay = client.throttles.ledger.withLock {
                client.charge(amount, to: quota, in: &$0, at: now)
            }
            return min(delay, Throttles.longestDelay)
        }

        /// The handler has returned. Time that the request waits after this is not counted.
        func handled() {
            guard let quota = client.time else { return }
            let now = client.throttles.clock.monotonic()
            let nanoseconds = Int(now.nanoseconds - began.nanoseconds)
            client.throttles.ledger.withLock {
                _ = client.charge(nanoseconds, to: quota, in: &$0, at: now)
            }
        }

        /// Bytes of records that a Fetch may take: a second's worth, or none while the client is in debt.
        var fetchAllowance: Int {
            guard let bandwidth else { return .max }
            if charge(0, to: bandwidth) > 0 { return 0 }
            return max(Int(exactly: bandwidth.value.rounded(.up)) ?? .max, 1)
        }

        /// Milliseconds that the client has to wait.
        func delay(fetched bytes: Int = 0) -> Int32 {
            max(charge(bytes, to: bandwidth), charge(0, to: client.time))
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
