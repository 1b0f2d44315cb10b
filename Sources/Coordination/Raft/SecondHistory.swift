internal import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives

/// What keeps a node from serving a second history of the metadata, beside `QuorumMachine+History.swift`.
package enum SecondHistory {
    /// In the directory of the metadata log. It says why the node has stopped, and no start goes on while it is there.
    package static let fileName = "apus-two-histories"

    /// Between two questions of a sole voter.
    fileprivate static let pauseMilliseconds: Int64 = 2000

    /// Why the node must not start; nil if it has not stopped for two histories. Blocks.
    package static func refusal(in directory: String, _ files: any FileSystem) throws(FileError)
        -> String?
    {
        let path = "\(directory)/\(fileName)"
        guard try files.attributes(path) != nil else { return nil }
        return
            "this node has stopped because the cluster has two histories, as \(path) says. See \"The cluster has "
            + "two histories\" in the runbook, and remove that file if this node's history is the one to keep"
    }
}

extension QuorumDriver {
    /// A supervisor would otherwise start the node again and again, and it would acknowledge records each time.
    func halt(_ reason: String) {
        let home = log.directory
        // A node that cannot write this stops all the same.
        try? log.world.files.replaceDurably(
            "\(home)/\(SecondHistory.fileName)", with: Bytes(reason + "\n"), directory: home)
        failed(reason)
    }

    /// Nobody turns to a voter that has begun again by itself. So while it is the only one, it asks the other controllers of its settings.
    func watchForOlderHistory() {
        guard peers.knowsOtherControllers, machine.voters.isOnly(machine.settings.replica) else {
            return
        }
        scope.schedule(after: SecondHistory.pauseMilliseconds) { [self] in watchForOlderHistory() }
        peers.send(
            .fetch(.probe(by: nil)), to: .anyController, among: [],
            within: machine.settings.requestTimeout,
            scope.whileOpen { [self] (outcome: QuorumPeers.Outcome) in
                guard let history = (try? outcome.get())?.history else { return }
                step(.historySeen(history))
            })
    }
}
