package import ApusHealth
internal import ApusPrimitives
internal import ApusWireProtocol

extension Admin {
    /// Milliseconds. A broker that is down must not hold up a command that has done its work.
    private static let troublePatience: Int64 = 5000

    /// The share groups that are stalled or about to stall, as far as brokers respond and this user may see them.
    package func groupTroubles() async -> [GroupTrouble] {
        let deadline = min(
            self.deadline, cluster.clock.monotonic().adding(milliseconds: Self.troublePatience))
        let found = try? await askBrokers(by: deadline) { share -> Outcome<[GroupTrouble]> in
            let response = try? await share.connection.call(GroupTrouble.request, by: deadline)
            return .success(response.map { GroupTrouble.all(in: $0) } ?? [])
        }
        return GroupTrouble.merged(found?.elements ?? [])
    }
}
