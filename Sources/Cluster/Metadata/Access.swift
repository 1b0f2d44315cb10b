// The image holds the rules, so whoever uses this module needs their types.
@_exported public import ApusAccessControl
internal import ApusPrimitives

/// Who somebody is and what the rules say, for one request.
package final class Access: Sendable {
    package let principal: Principal
    package var host: String { client.text }
    private let client: ClientHost
    package let image: MetadataImage
    private let policy: AccessPolicy
    private let denial = Guarded<Denial?>(nil)

    package init(
        of principal: Principal, from host: String, by policy: AccessPolicy, in image: MetadataImage
    ) {
        self.principal = principal
        client = ClientHost(host, for: image.accessRules)
        self.policy = policy
        self.image = image
    }

    package func allows(_ wish: AccessOperation, _ resource: AccessResource) -> Bool {
        if resource.type == .topic, TopicName.isAudit(resource.name) {
            return allowsWithAudit(wish)
        }
        return isGranted(wish, resource)
    }

    /// An ACL for all topics does not open the audit topic, which tells of the whole cluster. Only nodes write to it.
    @inline(never) private func allowsWithAudit(_ wish: AccessOperation) -> Bool {
        if wish == .write { return isGranted(.clusterAction, .cluster) }
        return isGranted(.describe, .cluster) && isGranted(wish, .topic(TopicName.audit))
    }

    @inline(__always) private func isGranted(_ wish: AccessOperation, _ resource: AccessResource)
        -> Bool
    {
        let isAllowed = policy.allows(
            wish, of: principal, from: client, resource, by: image.accessRules)
        if !isAllowed { denial.withLock { $0 = Denial(wish: wish, resource: resource) } }
        return isAllowed
    }

    /// Another client's rights under the same ACLs.
    package func of(_ principal: Principal, from host: String) -> Access {
        Access(of: principal, from: host, by: policy, in: image)
    }

    /// The last thing to which `allows` said no.
    package var lastDenial: Denial? { denial.withLock { $0 } }

    /// Whether there may be a resource of the type with which it is allowed.
    package func allowsSomewhere(_ wish: AccessOperation, with type: AccessResourceType) -> Bool {
        policy.superUsers.contains(principal)
            || image.accessRules.allowsSomewhere(
                wish, of: principal, from: client, with: type,
                allowsWithoutRules: policy.allowsWithoutRules)
    }

    /// A bit for each of `operations` that is allowed, as Kafka numbers them (KIP-430).
    package func allowed(among operations: Int32, _ resource: AccessResource) -> Int32 {
        AccessOperation.allCases.reduce(0) { bits, operation in
            let bit = Int32(1) << Int32(operation.rawValue)
            return operations & bit != 0 && allows(operation, resource) ? bits | bit : bits
        }
    }
}

/// What somebody wanted and was not allowed.
package struct Denial: Sendable, CustomStringConvertible {
    package let wish: AccessOperation
    package let resource: AccessResource

    /// Such as `Write on Topic 'orders'`.
    package var description: String {
        func capitalized(_ word: String) -> String {
            word.prefix(1).uppercased() + word.dropFirst()
        }
        let name = String(decoding: resource.name.utf8.prefix(255), as: UTF8.self)
        return "\(capitalized("\(wish)")) on \(capitalized("\(resource.type)")) '\(name)'"
    }
}
