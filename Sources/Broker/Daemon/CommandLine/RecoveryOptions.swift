internal import ApusSettings

/// What the command line says of `--recover-quorum`.
struct RecoveryOptions {
    private static let recover = "--recover-quorum"
    private static let execute = "--execute"
    static let names = [recover, execute]

    static let help = """
          --recover-quorum       after most controllers were lost for good: show how far this stopped
                                 node's metadata log goes, and exit
            --execute            make this controller the only voter
        """

    private var recovers = false
    private var executes = false

    /// Returns false if the argument is not one of these options.
    mutating func take(_ argument: String) -> Bool {
        switch argument {
        case Self.recover: recovers = true
        case Self.execute: executes = true
        default: return false
        }
        return true
    }

    /// What is to be done; nil if neither option was given.
    func recovery(
        _ configuration: BrokerConfiguration, isFormatting: Bool
    ) -> Parsed<QuorumRecovery>? {
        guard recovers else {
            return executes ? .problem("\(Self.execute) goes with \(Self.recover)") : nil
        }
        if isFormatting { return .problem("\(Self.recover) and --format exclude each other") }
        if executes, configuration.controllerListeners.isEmpty {
            return .problem(
                "\(Self.recover) \(Self.execute) needs a controller with a listener for controllers"
            )
        }
        return .value(QuorumRecovery(configuration: configuration, executes: executes))
    }
}
