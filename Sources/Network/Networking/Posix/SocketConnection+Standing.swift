internal import ApusPrimitives

/// Tells nodes from clients, on a listener that has `NodePlaces`.
extension SocketConnection {
    enum Standing {
        case client
        /// Beyond the limits, for this reason.
        case onTrial(refusal: String, TimerToken)
        case node
    }

    /// Keeps a connection that the limits refuse until it is known whether it is a node's. On the loop, after `start`.
    func beginTrial(refusal: String) {
        guard let places else { return }
        if isClosed { return places.trialEnded() }
        let end = home.now.adding(milliseconds: NodePlaces.trialMilliseconds)
        let timer = home.schedule(at: end) { [weak self] in self?.identify(asNode: false) }
        standing = .onTrial(refusal: refusal, timer)
        guard let oldest = places.trials.add(self) else { return }
        oldest.loop.execute { oldest.identify(asNode: false) }
    }

    func identify(asNode isNode: Bool) {
        home.requireCurrent()
        guard let places, !isClosed else { return }
        if case .node = standing { return }
        if isNode, places.take() {
            giveUpStanding()
            (standing, isOfCluster) = (.node, true)
            frameMemory?.release(of: self)
            if frameMemory != nil { frameMemory = places.memory }
        } else if case .onTrial(let refusal, _) = standing {
            home.peerLog.write(
                .warn, at: home.now,
                "refused the connection of \(peer) to \(listenerName): \(refusal)")
            end(refusal)
        }
    }

    /// Ends its trial, or frees its place.
    func giveUpStanding() {
        switch exchange(&standing, with: .client) {
        case .client: break
        case .onTrial(_, let timer):
            home.cancel(timer)
            places?.trials.remove(self)
            places?.trialEnded()
        case .node: places?.release()
        }
    }
}
