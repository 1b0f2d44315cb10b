internal import ApusAccessControl
internal import ApusClient
internal import ApusPrimitives
internal import ApusWireProtocol
internal import Synchronization

/// The cluster's ACLs, as they were a few seconds ago. Callable from any thread.
///
/// States: *unknown*, until the first attempt; *unreadable*; *no authorizer*; *rules*. A later failure changes
/// nothing, so the last rules hold while the cluster is down.
final class ClusterRights: Sendable {
    private enum State {
        case unknown
        case unreadable
        case noAuthorizer
        case rules(AccessRules, verbatim: AccessRules, named: Set<String>)
    }

    private static let intervalMilliseconds: Int64 = 3000

    private let cluster: Cluster
    private let policy: AccessPolicy
    private let log: any LogSink
    private let state = Mutex(State.unknown)
    private let firstAttempt = Promise<Void>()

    init(_ cluster: Cluster, policy: AccessPolicy, log: any LogSink) {
        self.cluster = cluster
        self.policy = policy
        self.log = log
    }

    /// Reads the ACLs again and again, until its task is cancelled.
    func follow() async {
        var hasFailed = false
        while !Task.isCancelled {
            do {
                let found = try await read()
                state.withLock { $0 = found }
                if exchange(&hasFailed, with: false) { log(.info, "the ACLs can be read again") }
            } catch {
                state.withLock { if case .unknown = $0 { $0 = .unreadable } }
                if !Task.isCancelled, !exchange(&hasFailed, with: true) {
                    log(
                        .warn,
                        "cannot read the ACLs, for which the gateway needs Describe on the cluster: "
                            + "\(error)")
                }
            }
            firstAttempt.succeed()
            await cluster.pause(milliseconds: Self.intervalMilliseconds)
        }
    }

    private func read() async throws -> State {
        let all: [ACL]
        do {
            all = try await Admin(cluster).acls(matching: ACL())
        } catch ClientError.refused(let refusal)
            where refusal.code == ErrorCode.securityDisabled.rawValue
        {
            return .noAuthorizer
        }
        var (rules, verbatim) = (AccessRules(), AccessRules())
        for (number, rule) in all.compactMap(AccessRule.init).enumerated() {
            let (id, name) = (UUID128(high: 0, low: UInt64(number)), rule.pattern.name)
            rules.add(rule, id: id)
            if name != AccessPattern.wildcard, !name.allSatisfy(\.isLegalInTopic) {
                verbatim.add(rule, id: id)
            }
        }
        let named = all.filter { $0.resource == .topic && $0.pattern == .literal }.compactMap(
            \.name)
        return .rules(rules, verbatim: verbatim, named: Set(named))
    }

    var areUnreadable: Bool { if case .unreadable = state.withLock({ $0 }) { true } else { false } }

    func waitForFirstAttempt() async { try? await firstAttempt.value }

    /// Nil if the cluster has no authorizer, so that everything is allowed.
    func rights(of principal: Principal, from address: String) throws(RegistryError) -> UserRights?
    {
        switch state.withLock({ $0 }) {
        case .noAuthorizer: return nil
        case .rules(let rules, let verbatim, let named):
            let host = ClientHost(address, for: rules)
            return UserRights(
                principal: principal, host: host, policy: policy, rules: rules, verbatim: verbatim,
                named: named)
        case .unknown, .unreadable:
            throw RegistryError(50301, "The gateway cannot read the ACLs. Its log says why.")
        }
    }
}

/// What one user may do with topics, and with subjects, each of which follows its `SubjectTopic`.
struct UserRights: SubjectRights {
    let principal: Principal
    let host: ClientHost
    let policy: AccessPolicy
    let rules: AccessRules
    /// The rules for names that no topic can have, which some brokers accept.
    let verbatim: AccessRules
    /// The topics that have a literal ACL. A prefix such as `shop_` was not written for `shop/`.
    let named: Set<String>

    func allows(_ action: SubjectAction, on subject: String) -> Bool {
        let operation: AccessOperation =
            switch action {
            case .read: .describe
            case .register: .write
            case .delete: .delete
            case .configure: .alterConfigs
            }
        var topic = SubjectTopic.name(of: subject)
        if let name = SubjectTopic.name(ofImport: subject), named.contains(name),
            verbatim.verdict(on: operation, of: principal, from: host, for: .topic(topic)) == nil
        {
            topic = name
        }
        return allows(operation, topic: topic)
    }

    func allows(_ operation: AccessOperation, topic: String) -> Bool {
        policy.allows(operation, of: principal, from: host, .topic(topic), by: rules)
    }

    var allowsCluster: Bool {
        policy.allows(.alter, of: principal, from: host, .cluster, by: rules)
    }

    var seesCluster: Bool {
        policy.allows(.describe, of: principal, from: host, .cluster, by: rules)
    }
}

extension AccessRule {
    /// Nil for a rule that this release does not know. A broker of this release does not act on it either.
    fileprivate init?(_ acl: ACL) {
        var record = AccessControlEntryRecord()
        (record.resourceType, record.resourceName) = (acl.resource.rawValue, acl.name ?? "")
        (record.patternType, record.principal) = (acl.pattern.rawValue, acl.principal ?? "")
        (record.host, record.operation) = (acl.host ?? "", acl.operation.rawValue)
        record.permissionType = acl.permission.rawValue
        self.init(record)
    }
}
