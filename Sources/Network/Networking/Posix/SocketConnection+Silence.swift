internal import ApusPrimitives

/// Ends a connection after `ConnectionOptions.unacknowledgedSeconds`.
///
/// The system's keep-alives cover the time in which nothing is sent, and a timer covers bytes on their way.
/// `TCP_USER_TIMEOUT` would not do for those, because it also ends a connection whose peer is only not reading.
extension SocketConnection {
    func startKeepAlives() {
        System.set(.keepAlive, of: descriptor, to: 1)
        let seconds = options.unacknowledgedSeconds
        if seconds <= 0 { return }
        System.set(.keepAliveDelay, of: descriptor, to: max(seconds / 2, 1))
        System.set(.keepAliveInterval, of: descriptor, to: 1)
        // An outage may begin just before the first probe, so the probes alone span the limit.
        System.set(.keepAliveCount, of: descriptor, to: seconds)
    }

    /// Call it after a send.
    func awaitAcknowledgement(waited milliseconds: Int64 = 0) {
        let limit = 1000 * Int64(options.unacknowledgedSeconds)
        guard limit > 0, silenceTimer == nil else { return }
        if milliseconds >= limit {
            // The system would go on sending, and a request could arrive after its retry.
            System.resetAtClose(descriptor)
            hasTimedOut = true
            return end("the peer has acknowledged nothing for \(limit) ms")
        }
        let deadline = home.now.adding(milliseconds: limit - milliseconds)
        silenceTimer = home.schedule(at: deadline) { [weak self] in
            guard let self, !isClosed else { return }
            silenceTimer = nil
            let waited = System.unacknowledgedMilliseconds(descriptor)
            if waited != nil || !output.isEmpty { awaitAcknowledgement(waited: waited ?? 0) }
        }
    }
}
