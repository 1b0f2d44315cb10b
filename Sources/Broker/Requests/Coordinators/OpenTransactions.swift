internal import ApusConnections
internal import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Asks every coordinator whether it has a transaction that is not complete.
///
/// Two kinds of partitions of `__transaction_state` do not count, because no coordinator can use their state:
/// one that cannot be loaded, and one whose replicas are all on brokers that have been unregistered.
struct OpenTransactions: Sendable {
    enum Finding: Sendable {
        case count(Int)
        /// Why a coordinator's transactions are not known.
        case unknown(String)
    }

    private static let timeoutMilliseconds: Int64 = 5_000

    let view: CurrentView
    let transactions: TransactionCoordinator
    let peers: PeerDirectory

    /// Calls `done` once, from any thread.
    func find<Response>(
        in topic: TopicImage, for call: Call<Response>,
        _ done: @escaping @Sendable (Finding) -> Void
    ) {
        let (image, own) = (view.now.image, view.now.settings.nodeID)
        let living = topic.partitions.filter { $0.replicas.contains { image.broker($0) != nil } }
        if let idle = living.first(where: { $0.leader == .none }) {
            return done(.unknown("its partition \(idle.index.rawValue) has no leader"))
        }
        let leaders = Set(living.map(\.leader)).sorted()
        let findings = Gathered<Finding>(leaders.count) { done(Self.sum(of: $0)) }
        for (index, leader) in leaders.enumerated() {
            if leader == own {
                findHere(for: call) { findings.put($0, at: index) }
            } else {
                peers.loop.execute { ask(leader) { findings.put($0, at: index) } }
            }
        }
    }

    private static var request: ListTransactionsRequest {
        var request = ListTransactionsRequest()
        request.stateFilters = ["Ongoing", "PrepareCommit", "PrepareAbort"]
        return request
    }

    private static func sum(of findings: [Finding]) -> Finding {
        var total = 0
        for finding in findings {
            guard case .count(let count) = finding else { return finding }
            total += count
        }
        return .count(total)
    }

    private func findHere<Response>(
        for call: Call<Response>, _ done: @escaping @Sendable (Finding) -> Void
    ) {
        let filter = TransactionFilter(Self.request)
        transactions.submitToAll(for: call) {
            $0.list(filter, $1)
        } answer: { (results: [Result<[ListTransactionsResponse.TransactionState], Refusal>]) in
            let findings = results.map { result -> Finding in
                switch result {
                case .success(let listed): .count(listed.count)
                case .failure(let refusal) where refusal.code == .notCoordinator: .count(0)
                case .failure(let refusal): .unknown(refusal.message)
                }
            }
            done(Self.sum(of: findings))
        }
    }

    private func ask(_ leader: BrokerID, _ done: @escaping (Finding) -> Void) {
        let silence = Finding.unknown("broker \(leader.rawValue) does not list its transactions")
        guard let link = peers.link(toLeader: leader) else { return done(silence) }
        link.call(Self.request, within: Self.timeoutMilliseconds) { result in
            guard let response = try? result.get(), response.errorCode == 0 else {
                return done(silence)
            }
            done(.count(response.transactionStates.count))
        }
    }
}
