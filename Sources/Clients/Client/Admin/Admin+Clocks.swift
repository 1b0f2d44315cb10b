package import ApusPrimitives
internal import ApusWireProtocol

/// How far a broker's clock is ahead of this machine's, in milliseconds. A range, as the broker read
/// its clock at some moment between the request and the response.
package struct ClockOffset: Sendable {
    package let broker: BrokerID
    package let milliseconds: ClosedRange<Int64>

    package init(broker: BrokerID, milliseconds: ClosedRange<Int64>) {
        self.broker = broker
        self.milliseconds = milliseconds
    }
}

extension Admin {
    /// The clocks of the brokers that respond and tell their time. Kafka's brokers do not.
    package func clocks() async throws -> [ClockOffset] {
        let deadline = deadline
        return try await askBrokers { share in
            var request = ApiVersionsRequest()
            (request.clientSoftwareName, request.clientSoftwareVersion) = ("apus", "0")
            request.includeWallClock = true
            let before = cluster.clock.wall().rawValue
            let theirs = try await share.connection.call(request, by: deadline).wallClockMs
            let after = max(before, cluster.clock.wall().rawValue)
            guard (0..<Int64.max / 2).contains(theirs) else { return .success([]) }
            return .success([
                ClockOffset(broker: share.broker, milliseconds: theirs - after...theirs - before)
            ])
        }.elements
    }
}
