internal import ApusPrimitives
internal import ApusWireProtocol

extension BrokerRequests {
    /// Requests about ACLs, users and quotas.
    var security: [any RequestMessage] { rules + users + quotas }

    /// They allow the fuzzer everything on the first topic, so its other requests meet the rules
    /// and still reach their handlers.
    private var rules: [any RequestMessage] {
        let (anything, topic, prefixed): (Int8, Int8, Int8) = (1, 2, 4)
        let (allOperations, deny, allow): (Int8, Int8, Int8) = (2, 2, 3)
        var permission = CreateAclsRequest.AclCreation()
        permission.resourceType = topic
        permission.resourceName = name
        permission.principal = "User:*"
        permission.host = "*"
        permission.operation = allOperations
        permission.permissionType = allow
        var denial = permission
        denial.resourcePatternType = prefixed
        denial.host = "10.0.0.0/8"
        denial.permissionType = deny
        var creation = CreateAclsRequest()
        creation.creations = [permission, denial]

        var description = DescribeAclsRequest()
        description.resourceTypeFilter = topic
        description.resourceNameFilter = name
        description.principalFilter = permission.principal
        description.hostFilter = permission.host
        description.operation = anything
        description.permissionType = anything

        var filter = DeleteAclsRequest.DeleteAclsFilter()
        filter.resourceTypeFilter = anything
        filter.resourceNameFilter = nil
        filter.patternTypeFilter = anything
        filter.principalFilter = nil
        filter.hostFilter = nil
        filter.operation = anything
        filter.permissionType = anything
        var deletion = DeleteAclsRequest()
        deletion.filters = [filter]
        return [creation, description, deletion]
    }

    private var users: [any RequestMessage] {
        var credential = AlterUserScramCredentialsRequest.ScramCredentialUpsertion()
        credential.name = SampleKeys.user
        credential.mechanism = 1
        credential.iterations = 4096
        credential.salt = Bytes("salt")
        credential.saltedPassword = Bytes([UInt8](repeating: 7, count: 32))
        var creation = AlterUserScramCredentialsRequest()
        creation.upsertions = [credential]
        var deleted = AlterUserScramCredentialsRequest.ScramCredentialDeletion()
        deleted.name = credential.name
        deleted.mechanism = credential.mechanism
        var deletion = AlterUserScramCredentialsRequest()
        deletion.deletions = [deleted]
        var described = DescribeUserScramCredentialsRequest.UserName()
        described.name = credential.name
        var description = DescribeUserScramCredentialsRequest()
        description.users = [described]
        var handshake = SaslHandshakeRequest()
        handshake.mechanism = "PLAIN"
        return [creation, deletion, description, handshake, SaslAuthenticateRequest()]
    }

    /// They are about others: a fuzzer that is throttled tries little.
    private var quotas: [any RequestMessage] {
        var component = DescribeClientQuotasRequest.ComponentData()
        component.entityType = "user"
        component.match = SampleKeys.user
        var description = DescribeClientQuotasRequest()
        description.components = [component]
        return [
            description, quota("producer_byte_rate", of: "user", SampleKeys.user),
            quota("request_percentage", of: "client-id", "other"),
            quota("connection_creation_rate", of: "ip", "192.0.2.55"),
        ]
    }

    private func quota(_ key: String, of kind: String, _ who: String) -> AlterClientQuotasRequest {
        var entity = AlterClientQuotasRequest.EntityData()
        entity.entityType = kind
        entity.entityName = who
        var change = AlterClientQuotasRequest.OpData()
        change.key = key
        change.value = 100_000
        var entry = AlterClientQuotasRequest.EntryData()
        entry.entity = [entity]
        entry.ops = [change]
        var request = AlterClientQuotasRequest()
        request.entries = [entry]
        return request
    }
}
