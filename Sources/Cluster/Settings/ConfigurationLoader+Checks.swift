internal import ApusNetworking
internal import ApusPrimitives
internal import ApusRecordFormat

/// What must hold between settings.
extension ConfigurationLoader {
    mutating func checkNode() {
        if isSet("node.id"), let old = values.optionalInt64("broker.id"),
            old != values.int64("node.id")
        {
            refuse(
                "broker.id", "node.id",
                because: "broker.id=\(old) is not node.id=\(values.int64("node.id"))")
        }
        if roles.isEmpty {
            refuse(
                "process.roles", because: "process.roles is empty: a node needs at least one role")
        }
    }

    package var roles: Set<ProcessRole> {
        Set(values.list("process.roles").compactMap(ProcessRole.init))
    }

    /// Who votes, and how this node finds them.
    mutating func checkQuorum(_ addresses: BrokerAddresses) {
        let (voterKey, serverKey) = (
            "controller.quorum.voters", "controller.quorum.bootstrap.servers"
        )
        let node = values.optionalInt64("broker.id") ?? values.int64("node.id")
        let (texts, servers) = (values.list(voterKey), values.list(serverKey))
        let voters = texts.compactMap { QuorumVoter(setting: $0, listener: "") }
        for text in texts where QuorumVoter(setting: text, listener: "") == nil {
            refuse(voterKey, because: "\(voterKey): \"\(text)\" is not of the form id@host:port")
        }
        if Set(voters.map(\.id)).count < voters.count {
            refuse(voterKey, because: "\(voterKey) names a node twice")
        }
        var hasOthers = voters.count > 1
        for server in servers {
            switch ListenerAddress.controllerAddress(server) {
            case .value(let (host, port)):
                if !addresses.isOwnController(Endpoint(host: host, port: port)) { hasOthers = true }
            case .problem(let problem):
                refuse(serverKey, because: "\(serverKey): \"\(server)\": \(problem)")
            }
        }
        let isVoter = voters.contains { Int64($0.id.rawValue) == node }
        if !roles.contains(.controller) {
            if voters.isEmpty, servers.isEmpty {
                refuse(
                    "process.roles", voterKey, serverKey,
                    because: "a broker must know its controllers: set \(voterKey)")
            }
            if isVoter {
                refuse(
                    voterKey, "process.roles", "node.id", "broker.id",
                    because:
                        "\(voterKey) names this node (\(node)), which is not a controller: add "
                        + "controller to process.roles, or remove it from the voters")
            }
            return
        }
        if !voters.isEmpty, !isVoter {
            refuse(
                voterKey, "node.id", "broker.id",
                because:
                    "\(voterKey) does not name this node (\(node)): add it on every node; or, "
                    + "to add voters while the cluster runs, set \(serverKey) instead")
        }
        if hasOthers, addresses.controllerListeners.isEmpty {
            refuse(
                "controller.listener.names", "listeners",
                because: "the other controllers cannot reach this one: add a listener for"
                    + " controllers to listeners, and name it in controller.listener.names")
        }
    }

    mutating func checkLimits(_ addresses: BrokerAddresses) {
        let queued = values.int64("queued.max.request.bytes")
        let request = values.int64("socket.request.max.bytes")
        if queued > 0, queued < request {
            refuse(
                "queued.max.request.bytes", "socket.request.max.bytes",
                because: "queued.max.request.bytes=\(queued) is less than"
                    + " socket.request.max.bytes=\(request): one request might never fit")
        }
        if values.int64("max.connections.per.ip") == 0, addresses.connectionLimits.isEmpty {
            refuse(
                "max.connections.per.ip", "max.connections.per.ip.overrides",
                because: "max.connections.per.ip=0 blocks all connections unless "
                    + "max.connections.per.ip.overrides is set")
        }
        let message = values.int64("message.max.bytes")
        if message > request {
            warn(
                "message.max.bytes",
                "message.max.bytes=\(message) is more than socket.request.max.bytes=\(request):"
                    + " such a batch cannot arrive")
        }
        let (inSync, replicas) = (
            values.int64("min.insync.replicas"), values.int64("default.replication.factor")
        )
        if inSync > replicas {
            warn(
                "min.insync.replicas",
                "min.insync.replicas=\(inSync) is more than default.replication.factor=\(replicas):"
                    + " topics with the default have fewer, and then all of them must be in sync")
        }
    }

    mutating func checkTimes() {
        for name in ["log.retention.hours", "log.retention.minutes", "log.retention.ms"]
        where isSet(name) && values.int64(name) == 0 {
            refuse(name, because: "\(name)=0 would delete everything: at least 1, or -1 for never")
        }
        let perThread =
            values.int64("log.cleaner.dedupe.buffer.size")
            / max(values.int64("log.cleaner.threads"), 1)
        if perThread < 1_048_576 {
            refuse(
                "log.cleaner.dedupe.buffer.size",
                because: "log.cleaner.dedupe.buffer.size leaves \(perThread) bytes for each of"
                    + " log.cleaner.threads, at least 1048576 expected")
        }
        let (shortest, longest) = (
            values.int64("group.min.session.timeout.ms"),
            values.int64("group.max.session.timeout.ms")
        )
        if shortest > longest {
            refuse(
                "group.min.session.timeout.ms", "group.max.session.timeout.ms",
                because: "group.min.session.timeout.ms=\(shortest) is more than"
                    + " group.max.session.timeout.ms=\(longest)")
        }
        let least = values.int64("log.cleaner.min.compaction.lag.ms")
        let most = values.int64("log.cleaner.max.compaction.lag.ms")
        if least > most {
            refuse(
                "log.cleaner.min.compaction.lag.ms", "log.cleaner.max.compaction.lag.ms",
                because: "log.cleaner.min.compaction.lag.ms=\(least) is more than"
                    + " log.cleaner.max.compaction.lag.ms=\(most)")
        }
    }
}
