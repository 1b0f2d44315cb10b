internal import ApusArguments
internal import ApusClient
internal import ApusPrimitives

/// `apus quorum add`.
struct QuorumAdd: ClusterCommand {
    static let help = """
        usage: apus quorum add ID@HOST:PORT

        A running controller becomes a voter; other controllers reach it at that
        address. Waits until it has all metadata.

          $ apus quorum add 4@kafka-4:9093

        """

    static let options: [Option] = []

    private let controller: ControllerAddress

    init(_ options: Options) throws(UsageError) {
        let text = try options.operand("node")
        guard let controller = ControllerAddress(text) else {
            throw UsageError(
                reason: "\(text): ID@HOST:PORT expected, where other controllers reach the node")
        }
        self.controller = controller
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await session.admin.addVoter(controller)
        session.writeVoter(controller.id, isVoter: true)
        return .success
    }
}

/// `apus quorum remove`.
struct QuorumRemove: ClusterCommand {
    static let help = """
        usage: apus quorum remove ID

        Removes a voter that is gone for good, or one whose disk was replaced, so that
        it can be added again.

          $ apus quorum remove 2

        """

    static let options: [Option] = []

    private let node: BrokerID

    init(_ options: Options) throws(UsageError) {
        node = try options.node()
    }

    func run(_ session: ClusterSession) async throws -> ExitCode {
        try await session.admin.removeVoter(node)
        session.writeVoter(node, isVoter: false)
        return .success
    }
}

extension ClusterSession {
    fileprivate func writeVoter(_ node: BrokerID, isVoter: Bool) {
        guard usesJSON else {
            let state = isVoter ? "votes" : "is no longer a voter"
            return output.write("node \(node) \(state) in the metadata quorum\n")
        }
        var object = JSONObject(output)
        object.add("node", Int64(node.rawValue))
        object.add("voter", isVoter)
        object.end()
    }
}
