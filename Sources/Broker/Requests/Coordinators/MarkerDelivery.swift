internal import ApusConnections
package import ApusGroupsAndTransactions
internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol
package import Synchronization

/// The transactions that this broker coordinates.
package typealias TransactionCoordinator = ShardSet<TransactionShard>

/// Brings the markers of transactions to the leaders of their partitions.
///
/// Those for this broker are written at once, by the job of their shard that orders them. Those of a
/// wide transaction wait, and are written a slice in each turn of a loop.
///
/// One request a leader is under way, with the first of what came while the last one was: markers of many
/// transactions travel together, and those of a very wide one apart. States of a marker in one partition:
/// *waiting* for its leader's last request to be answered; *sent*; *resting*, after an error, where nobody
/// leads, or where its leader has failed to answer or is fenced, until it is sent to the leader of that moment. It ends
/// when it is written, when its partition is no more, and when its shard is given up or another coordinator
/// has taken over. Inputs: orders of shards, answers, time. Effect: the shard hears of partitions that are done.
///
/// Invariant: markers wait for a leader only while a request to it is under way.
package final class MarkerDelivery: Sendable {
    /// Markers of one transaction, for some of its partitions.
    fileprivate struct Parcel: Sendable {
        let order: MarkerOrder
        let sender: ShardLease<TransactionShard>
        var partitions: [TopicPartition]
        var hasRested = false

        var isStale: Bool { !sender.scope.isOpen }

        func with(_ partitions: [TopicPartition]) -> Parcel {
            var parcel = self
            parcel.partitions = partitions
            return parcel
        }

        /// In order, each with `limit` partitions at most.
        func pieces(limit: Int) -> [Parcel] {
            stride(from: 0, to: partitions.count, by: limit).map {
                with(Array(partitions[$0...].prefix(limit)))
            }
        }
    }

    private final class State {
        var waiting: [BrokerID: Queue<Parcel>] = [:]
        /// Each is the work of one turn. While there are any, a job of the loop is due that takes the first.
        var slices = Queue<() -> Void>()
        var busy: Set<BrokerID> = []
        var resting = Queue<Parcel>()
        var backoff = Backoff(10...1000)
    }

    /// Of a request, in milliseconds.
    private static let limit: Int64 = 30_000
    /// Markers in one request. Each is three elements at most, and the smallest broker reads 30,000.
    private static let requestLimit = 2_000
    /// Markers that are written here without a pause: a few milliseconds' work.
    private static let sliceLimit = 128

    private let own: BrokerID
    private let view: CurrentView
    private let writer: MarkerWriter
    private let peers: PeerDirectory
    private let log: any LogSink
    /// Ends at `stop`.
    private let scope: Scope
    private let bound: LoopBound<State>
    /// Transactions with markers that nobody took, for metrics. One may count several times.
    package let restingCount = Atomic(0)

    private var loop: any EventLoop { peers.loop }
    private var state: State { bound.value }

    init(
        own: BrokerID, view: CurrentView, writer: MarkerWriter, peers: PeerDirectory,
        log: any LogSink
    ) {
        self.own = own
        self.view = view
        self.writer = writer
        self.peers = peers
        self.log = log
        scope = Scope(on: peers.loop)
        bound = LoopBound(State(), on: peers.loop)
    }

    /// Carries out an order of a shard. From a job of its driver.
    func deliver(_ order: MarkerOrder, for sender: ShardLease<TransactionShard>) {
        route(Parcel(order: order, sender: sender, partitions: order.partitions))
    }

    /// Nothing more is sent.
    package func stop() {
        loop.execute { [self] in
            scope.end()
            (state.waiting, state.resting, state.slices) = ([:], Queue(), Queue())
            restingCount.store(0, ordering: .relaxed)
            peers.close()
        }
    }

    // MARK: Sending

    /// From any loop.
    private func route(_ parcel: Parcel) {
        let cluster = view.now
        var byLeader: [BrokerID: [TopicPartition]] = [:]
        var (here, gone): ([TopicPartition], [TopicPartition]) = ([], [])
        here.reserveCapacity(parcel.partitions.count)
        var topic: TopicImage?
        for partition in parcel.partitions {
            if topic?.name != partition.topic {
                topic = cluster.image.topic(named: partition.topic)
            }
            switch topic?.leader(of: partition.partition) {
            case nil: gone.append(partition)
            case own?: here.append(partition)
            case let leader?: byLeader[leader, default: []].append(partition)
            }
        }
        if !gone.isEmpty { report(gone, parcel) }
        if !byLeader.isEmpty { loop.enter { [self, byLeader] in send(parcel, byLeader) } }
        if here.isEmpty { return }
        let local = parcel.with(here)
        if here.count > Self.sliceLimit { return scope.execute { [self] in writeInSlices(local) } }
        writer.write(local.appended, to: here) { [self] in conclude(local, $0) }
    }

    private func writeInSlices(_ parcel: Parcel) {
        let pieces = parcel.pieces(limit: Self.sliceLimit)
        let gathered = Gathered<[ErrorCode]>(pieces.count) { [self] in
            conclude(parcel, Array($0.joined()))
        }
        for (index, piece) in pieces.enumerated() {
            addSlice { [writer] in
                if piece.isStale { return }
                writer.write(piece.appended, to: piece.partitions) { gathered.put($0, at: index) }
            }
        }
    }

    private func addSlice(_ work: @escaping () -> Void) {
        if state.slices.isEmpty { scope.execute { [self] in runSlice() } }
        state.slices.append(work)
    }

    private func runSlice() {
        let work = state.slices.popFirst()
        // Before the work, which may add slices.
        if !state.slices.isEmpty { scope.execute { [self] in runSlice() } }
        work?()
    }

    private func send(_ parcel: Parcel, _ byLeader: [BrokerID: [TopicPartition]]) {
        guard scope.isOpen else { return }
        for (leader, partitions) in byLeader.sorted(by: { $0.key < $1.key }) {
            for piece in parcel.with(partitions).pieces(limit: Self.requestLimit) {
                state.waiting[leader, default: Queue()].append(piece)
            }
            sendWaiting(to: leader)
        }
    }

    private func sendWaiting(to leader: BrokerID) {
        if state.busy.contains(leader) { return }
        // An answer names producers only: two parcels of one cannot be told apart in it.
        var producers: Set<ProducerID> = []
        let parcels =
            state.waiting[leader]?.take(limit: Self.requestLimit) {
                producers.insert($0.order.producer.id).inserted
            } ?? []
        if parcels.isEmpty {
            state.waiting[leader] = nil
            return
        }
        guard let link = peers.link(toLeader: leader) else {
            return answered(nil, by: leader, parcels)
        }
        state.busy.insert(leader)
        link.call(WriteTxnMarkersRequest(parcels.map(\.marker)), within: Self.limit) { [self] in
            answered(try? $0.get(), by: leader, parcels)
        }
    }

    /// - Parameter response: nil where there is none.
    private func answered(
        _ response: WriteTxnMarkersResponse?, by leader: BrokerID, _ parcels: [Parcel]
    ) {
        if response == nil, var others = state.waiting.removeValue(forKey: leader) {
            // Another broker may lead by now.
            while let parcel = others.popFirst() { rest(parcel) }
        }
        let codes = response?.codes ?? [:]
        for parcel in parcels {
            let answers = codes[parcel.order.producer.id]
            conclude(parcel, parcel.partitions.map { answers?[$0] ?? .notLeaderOrFollower })
        }
        state.busy.remove(leader)
        sendWaiting(to: leader)
    }

    /// From any thread.
    ///
    /// - Parameter codes: of the parcel's partitions, in their order.
    private func conclude(_ parcel: Parcel, _ codes: [ErrorCode]) {
        if codes.allSatisfy({ $0 == .noError }) { return report(parcel.partitions, parcel) }
        var (done, again): ([TopicPartition], [TopicPartition]) = ([], [])
        for (partition, code) in zip(parcel.partitions, codes) {
            switch MarkerFate(code) {
            case .done: done.append(partition)
            case .again: again.append(partition)
            case .fenced:
                log(
                    .warn,
                    "\(partition) refuses to end the transaction of "
                        + "'\(parcel.order.transactionalID)': another coordinator has taken over "
                        + "(\(code))")
            }
        }
        if !done.isEmpty { report(done, parcel) }
        if !again.isEmpty { loop.enter { [self, again] in rest(parcel.with(again)) } }
    }

    private func report(_ partitions: [TopicPartition], _ parcel: Parcel) {
        let order = parcel.order
        parcel.sender.perform {
            $0.markersWritten(partitions, by: order.number, of: order.transactionalID, at: $1)
        }
    }

    // MARK: Resting

    private func rest(_ parcel: Parcel) {
        guard scope.isOpen, !parcel.isStale else { return }
        let isFirst = state.resting.isEmpty
        if isFirst, !parcel.hasRested { state.backoff.reset() }
        var parcel = parcel
        parcel.hasRested = true
        state.resting.append(parcel)
        restingCount.store(state.resting.count, ordering: .relaxed)
        if !isFirst { return }
        scope.schedule(after: state.backoff.next()) { [self] in
            restingCount.store(0, ordering: .relaxed)
            while !state.resting.isEmpty {
                let rested = state.resting.take(limit: Self.sliceLimit)
                addSlice { [self] in for parcel in rested where !parcel.isStale { route(parcel) } }
            }
        }
    }
}

extension Queue<MarkerDelivery.Parcel> {
    /// Takes parcels from the front, as long as they are accepted and have `limit` partitions at most. The first
    /// may have more. Stale ones are dropped.
    fileprivate mutating func take(
        limit: Int, while accepts: (Element) -> Bool = { _ in true }
    ) -> [Element] {
        var (taken, count): ([Element], Int) = ([], 0)
        while let parcel = first {
            if !parcel.isStale {
                count += parcel.partitions.count
                guard taken.isEmpty || count <= limit, accepts(parcel) else { break }
                taken.append(parcel)
            }
            popFirst()
        }
        return taken
    }
}

extension MarkerDelivery.Parcel {
    fileprivate var appended: AppendedMarker {
        AppendedMarker(
            writer: order.producer, isCommit: order.outcome == .commit,
            raisesEpoch: order.transactionVersion >= 2, coordinatorEpoch: sender.epoch.rawValue)
    }

    fileprivate var marker: WriteTxnMarkersRequest.WritableTxnMarker {
        var marker = WriteTxnMarkersRequest.WritableTxnMarker()
        marker.producerId = order.producer.id.rawValue
        marker.producerEpoch = order.producer.epoch.rawValue
        marker.transactionResult = order.outcome == .commit
        marker.coordinatorEpoch = sender.epoch.rawValue
        marker.transactionVersion = Int8(clamping: order.transactionVersion)
        marker.topics = partitions.byTopic.map { run in
            var topic = WriteTxnMarkersRequest.WritableTxnMarkerTopic()
            (topic.name, topic.partitionIndexes) = run
            return topic
        }
        return marker
    }
}

extension WriteTxnMarkersRequest {
    fileprivate init(_ markers: [WritableTxnMarker]) {
        self.init()
        self.markers = markers
    }
}

extension WriteTxnMarkersResponse {
    fileprivate var codes: [ProducerID: [TopicPartition: ErrorCode]] {
        var codes: [ProducerID: [TopicPartition: ErrorCode]] = [:]
        for marker in markers {
            for topic in marker.topics {
                for part in topic.partitions {
                    let partition = TopicPartition(
                        topic: topic.name, partition: PartitionIndex(part.partitionIndex))
                    codes[ProducerID(marker.producerId), default: [:]][partition] =
                        ErrorCode(rawValue: part.errorCode) ?? .unknownServerError
                }
            }
        }
        return codes
    }
}
