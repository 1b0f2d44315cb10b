internal import ApusCoordination
internal import ApusMetadata
internal import ApusPrimitives
internal import ApusRecordFormat
internal import ApusWireProtocol

/// Messages between the nodes, as the network lets them through.
extension QuorumCluster {
    /// - Parameter endpoints: where the sender takes the node to be; nil where it was told again.
    func deliver(
        _ request: QuorumRequest, _ id: QuorumRequestID, from: QuorumNode, to: BrokerID,
        at endpoints: [QuorumVoter.Endpoint]? = nil
    ) {
        transmit(from: from.id, to: to) { cluster in
            guard let target = cluster.nodes[to] else { return }
            let isThere = endpoints.map { $0 == target.machine?.settings.endpoints } ?? true
            guard target.machine != nil, isThere else {
                guard target.refuses || target.machine != nil else { return }
                return cluster.transmit(from: to, to: from.id) {
                    $0.step(from.id, life: from.life, .unanswered(id, .refused))
                }
            }
            let ticket = QuorumTicket(target.lastTicket + 1)
            cluster.nodes[to]?.lastTicket += 1
            cluster.nodes[to]?.asked[ticket] = .init(
                from: from.id, life: from.life, id: id, request: request)
            cluster.step(to, .request(ticket, request))
        }
    }

    func reply(_ answer: QuorumAnswer, to ticket: QuorumTicket, from node: QuorumNode) {
        guard let asked = nodes[node.id]?.asked.removeValue(forKey: ticket) else {
            outcomes[ticket] = answer.error
            return
        }
        if let leader = answer.leader {
            rules.note(leader: leader.id, of: answer.epoch, by: node.id)
        }
        if case .vote(let request) = asked.request, !request.isPreVote,
            case .vote(isGranted: true) = answer.result
        {
            // A static voter is the same one with every disk.
            rules.note(
                vote: request.candidate, in: request.epoch, by: request.voter ?? node.replica)
            crashAtMilestone(node.id)
        }
        let content = read(answer, from: node.disk)
        transmit(from: node.id, to: asked.from) {
            $0.step(asked.from, life: asked.life, .answered(asked.id, content))
        }
    }

    /// Puts what the machine only named into its answer.
    private func read(_ answer: QuorumAnswer, from disk: QuorumDisk) -> QuorumAnswer {
        var answer = answer
        switch answer.result {
        case .records(.stored(let offset), let committed):
            // The log may have been trimmed since. Then there is nothing, and the follower asks again.
            let isThere = offset >= disk.start.endOffset
            let batches = disk.batches.drop { $0.baseOffset < offset }
                .prefix(isThere ? batchesInAnswer : 0)
            answer.result = .records(.received(ReceivedBatches(batches)), highWatermark: committed)
        case .snapshot(var piece):
            guard case .stored(let limit) = piece.content else { return answer }
            let count = min(Int64(limit), piece.size - piece.position)
            piece.content = .received(disk.read(piece.id, count: Int(count)))
            answer.result = .snapshot(piece)
        default: break
        }
        return answer
    }

    private func transmit(
        from: BrokerID, to: BrokerID, _ arrival: @escaping @Sendable (QuorumCluster) -> Void
    ) {
        if network.cuts.contains(.init(from: from, to: to)) || happens(network.lost) { return }
        let replicas = (nodes[from]?.replica, nodes[to]?.replica)
        for _ in 0..<(happens(network.doubled) ? 2 : 1) {
            let delay = happens(network.late) ? random.below(700_000) : 100 + random.below(200)
            after(microseconds: delay) { cluster in
                // No connection outlasts the replacement of a disk. Static voters depend on that.
                let current = (cluster.nodes[from]?.replica, cluster.nodes[to]?.replica)
                if cluster.configured.count == 0 || current == replicas { arrival(cluster) }
            }
        }
    }
}
