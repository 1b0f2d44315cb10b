internal import ApusConnections
internal import ApusGroupsAndTransactions
internal import ApusLogEngine
internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusReplication
internal import ApusSettings
internal import ApusWireProtocol

/// Aborts the open transactions of this broker's partitions that no coordinator is going to end.
///
/// They come about when a partition loses a marker or a coordinator its records, and both happen only with a change of leader.
/// Inputs: a leader epoch starts with open transactions; a partition of `__transaction_state` has a new leader epoch;
/// responses; time. Effects: ConfirmTransactions requests, and markers.
///
/// States: *idle*, without a timer; *pausing*, so that most transactions end by themselves; *asking*, until every coordinator
/// has responded or no transaction is left in doubt; *aborting*.
///
/// Invariant: a transaction is aborted only if it has not changed since before the coordinators were asked.
package final class HangingTransactions: Sendable {
    private struct Suspect: Sendable {
        let partition: Partition
        let producer: ProducerDescription
    }

    private final class State {
        /// Partitions for the next round.
        var due: Set<TopicPartition> = []
        var areAllDue = false
        var isIdle = true
        var backoff = Backoff(1000...10_000)
        /// Of the last metadata with that topic.
        var coordinators: (topic: TopicID, epochs: [LeaderEpoch])?
    }

    private static let requestMilliseconds: Int64 = 10_000
    /// Transactions in one request.
    private static let requestLimit = 5000

    private let view: CurrentView
    private let local: TransactionConfirmations
    private let writer: MarkerWriter
    private let peers: PeerDirectory
    private let log: any LogSink
    /// Ends at `stop`.
    private let scope: Scope
    private let bound: LoopBound<State>

    private var state: State { bound.value }

    init(
        view: CurrentView, transactions: TransactionCoordinator, writer: MarkerWriter,
        peers: PeerDirectory, log: any LogSink
    ) {
        (self.view, self.writer, self.peers, self.log) = (view, writer, peers, log)
        local = TransactionConfirmations(transactions: transactions)
        scope = Scope(on: peers.loop)
        bound = LoopBound(State(), on: peers.loop)
    }

    /// From any thread, like the next two.
    package func check(_ partition: TopicPartition) {
        scope.execute { [self] in
            state.due.insert(partition)
            wake()
        }
    }

    /// Call it after each new view.
    func replicasChanged() {
        guard let topic = view.now.image.topic(named: CoordinatorTopic.transactions) else { return }
        peers.giveUpFenced()
        scope.execute { [self] in
            let epochs = topic.partitions.map(\.leaderEpoch)
            let before = exchange(&state.coordinators, with: (topic.id, epochs))
            if let before, before != (topic.id, epochs) { state.areAllDue = true }
            wake()
        }
    }

    func stop() {
        peers.loop.execute { [self] in
            scope.end()
            peers.close()
        }
    }

    private func wake() {
        #if APUS_SABOTAGE
        if isSabotaged("hangingTransactionsStay") { return }
        #endif
        guard state.isIdle, state.coordinators != nil, state.areAllDue || !state.due.isEmpty
        else { return }
        state.isIdle = false
        state.backoff.reset()
        askLater(about: takeSuspects(), except: [])
    }

    private func takeSuspects() -> [Suspect] {
        let (cluster, due) = (view.now, exchange(&state.due, with: []))
        let partitions =
            exchange(&state.areAllDue, with: false)
            ? cluster.replicas.partitions.values.flatMap { $0 }
            : due.sorted().map { try? cluster.partition($0.topic, $0.partition.rawValue) }
        return partitions.compactMap { $0?.isLeading == true ? $0 : nil }.flatMap { partition in
            partition.openTransactions.map { Suspect(partition: partition, producer: $0) }
        }
    }

    private func endRound() {
        state.isIdle = true
        wake()
    }

    /// - Parameter responded: the coordinators that know none of the suspects.
    private func askLater(about suspects: [Suspect], except responded: Set<Int32>) {
        if suspects.isEmpty { return endRound() }
        scope.schedule(after: state.backoff.next()) { [self] in
            // A transaction that has grown is suspect as it is now, until a coordinator has responded.
            let open = stillOpen(suspects, isRenewed: responded.isEmpty)
            guard !open.isEmpty,
                let topic = view.now.image.topic(named: CoordinatorTopic.transactions)
            else { return endRound() }
            for suspect in open.dropFirst(Self.requestLimit) {
                state.due.insert(suspect.partition.id)
            }
            ask(about: Array(open.prefix(Self.requestLimit)), topic, except: responded)
        }
    }

    private func stillOpen(_ suspects: [Suspect], isRenewed: Bool) -> [Suspect] {
        var last: (partition: Partition, open: [ProducerID: ProducerDescription])?
        return suspects.compactMap { suspect in
            if last?.partition !== suspect.partition {
                let open = suspect.partition.openTransactions.map { ($0.id, $0) }
                last = (suspect.partition, Dictionary(open) { $1 })
            }
            guard let now = last?.open[suspect.producer.id],
                now.transactionStart == suspect.producer.transactionStart
            else { return nil }
            return isRenewed ? Suspect(partition: suspect.partition, producer: now) : suspect
        }
    }

    private func ask(about suspects: [Suspect], _ topic: TopicImage, except responded: Set<Int32>) {
        var request = ConfirmTransactionsRequest()
        request.transactions = suspects.messages { asked, suspect in
            asked.producerId = suspect.producer.id.rawValue
            asked.producerEpoch = suspect.producer.epoch.rawValue
            asked.topic = suspect.partition.id.topic
            asked.partitionIndex = suspect.partition.id.partition.rawValue
        }
        let left = topic.partitions.filter { !responded.contains($0.index.rawValue) }
        let leaders = Dictionary(grouping: left, by: \.leader).sorted { $0.key < $1.key }
        let gathered = Gathered<ConfirmTransactionsResponse>(
            leaders.count,
            then: scope.callback { [self] responses in
                // Kafka and earlier releases cannot be asked.
                let isUnsupported = responses.contains {
                    $0.errorCode == ErrorCode.unsupportedVersion.rawValue
                }
                if isUnsupported { return endRound() }
                let confirmed = Set(responses.flatMap(\.confirmed))
                let unknown = suspects.indices.filter { !confirmed.contains(Int32($0)) }
                let responded = responded.union(responses.flatMap(\.coordinators))
                guard left.allSatisfy({ responded.contains($0.index.rawValue) }) else {
                    return askLater(about: unknown.map { suspects[$0] }, except: responded)
                }
                abort(unknown.map { suspects[$0] })
            })
        for (place, (leader, partitions)) in leaders.enumerated() {
            request.coordinators = partitions.map(\.index.rawValue)
            send(request, to: leader) { gathered.put($0, at: place) }
        }
    }

    private func send(
        _ request: ConfirmTransactionsRequest, to leader: BrokerID,
        _ done: @escaping @Sendable (ConfirmTransactionsResponse) -> Void
    ) {
        if leader == view.now.settings.nodeID { return local.confirm(request, done) }
        guard let link = peers.link(toLeader: leader) else {
            return done(.error(.coordinatorNotAvailable))
        }
        link.call(request, within: Self.requestMilliseconds) { result in
            switch result {
            case .success(let response): done(response)
            case .failure(.unsupported): done(.error(.unsupportedVersion))
            case .failure: done(.error(.coordinatorNotAvailable))
            }
        }
    }

    private func abort(_ suspects: [Suspect]) {
        let gathered = Gathered<Bool>(
            suspects.count,
            then: scope.callback { [self] areAborted in
                var aborted: Set<TopicPartition> = []
                for (suspect, isAborted) in zip(suspects, areAborted) {
                    let id = suspect.partition.id
                    if isAborted { aborted.insert(id) } else { state.due.insert(id) }
                }
                if !aborted.isEmpty {
                    log(
                        .warn,
                        "transactions that no coordinator knows are aborted in \(aborted.sorted().firstFew)"
                    )
                }
                endRound()
            })
        for (place, suspect) in suspects.enumerated() {
            let producer = suspect.producer
            var marker = AppendedMarker(
                writer: TransactionalWriter(id: producer.id, epoch: producer.epoch),
                isCommit: false, raisesEpoch: false,
                coordinatorEpoch: max(producer.coordinatorEpoch, 0))
            marker.expected = producer
            writer.write(marker, to: [suspect.partition.id]) {
                gathered.put($0 == [.noError], at: place)
            }
        }
    }
}
