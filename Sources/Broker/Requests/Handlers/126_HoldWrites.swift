internal import ApusMetadata
internal import ApusNetworking
internal import ApusPrimitives
internal import ApusReplication
internal import ApusWireProtocol

/// HoldWrites, version 0: the controller is about to move partitions that this broker leads. Kafka has no such request.
///
/// Producers are held (`Intake`) until each partition's leader epoch ends, or for `holdMilliseconds`. The response comes when
/// every hold is drained, or after `catchUpMilliseconds`. A partition without a replica here has nothing to hold.
struct HoldWritesHandler: RequestHandler {
    static let versions: ClosedRange<Int16> = 0...0

    let view: CurrentView

    static func isMetered(_: HoldWritesRequest, version _: Int16) -> Bool { false }

    func handle(_ request: HoldWritesRequest, _ call: Call<HoldWritesResponse>) {
        let (cluster, loop) = (view.now, call.connection.loop)
        let held = request.partitions.enumerated().compactMap { place, asked in
            (try? cluster.replica(cluster.topicName(asked.topicId), asked.partitionIndex)).map {
                (place: Int32(place), asked: asked, partition: $0)
            }
        }
        // nil once the response has been sent.
        let lagging = Guarded<Set<Int32>?>(Set(held.map(\.place)))
        let respond: @Sendable () -> Void = {
            guard let places = lagging.withLock({ $0.take() }) else { return }
            var response = HoldWritesResponse()
            response.lagging = places.sorted()
            for (place, _, partition) in held where places.contains(place) {
                response.followers += partition.followersDelayingHold.messages { follower, id in
                    follower.position = place
                    follower.brokerId = id.rawValue
                }
            }
            call.answer(response)
        }
        let ends = Gathered<Void>(held.count) { _ in respond() }
        let start = loop.now
        let deadline = start.adding(milliseconds: HoldWritesRequest.holdMilliseconds)
        for (number, (place, asked, partition)) in held.enumerated() {
            partition.holdWrites(
                in: LeaderEpoch(asked.leaderEpoch), for: BrokerID(asked.successorId),
                until: deadline
            ) { refusal in
                if refusal == nil { lagging.withLock { _ = $0?.remove(place) } }
                ends.put((), at: number)
            }
        }
        if held.isEmpty { return }
        loop.enter {
            let late = start.adding(milliseconds: HoldWritesRequest.catchUpMilliseconds)
            _ = loop.schedule(at: late, respond)
            _ = loop.schedule(at: deadline) {
                for one in held { one.partition.endHold(dueAt: deadline) }
            }
        }
    }
}

extension HoldWritesRequest: NodeRequest {}
