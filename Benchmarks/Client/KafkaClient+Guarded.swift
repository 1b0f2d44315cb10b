internal import ApusPrimitives
internal import ApusWireProtocol

/// A broker with ACLs and quotas, both of which apply to this client's produce requests.
extension KafkaClient {
    /// The client is no super user. It may do what no ACL speaks of, so that it can set the broker up.
    static let guardedSettings = [
        "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found=true",
    ]

    /// Allows this client to write to the topic, with quotas of bytes and of time that it never reaches.
    func guardWrites(to topic: String) throws(BenchmarkFailed) {
        var rule = CreateAclsRequest.AclCreation()
        // Kafka's numbers for: topic, literal; write, allow.
        (rule.resourceType, rule.resourceName, rule.resourcePatternType) = (2, topic, 3)
        (rule.principal, rule.host) = ("User:ANONYMOUS", "*")
        (rule.operation, rule.permissionType) = (4, 3)
        var acls = CreateAclsRequest()
        acls.creations = [rule]

        var entry = AlterClientQuotasRequest.EntryData()
        entry.entity = [.init()]
        (entry.entity[0].entityType, entry.entity[0].entityName) = ("user", nil)
        for (key, value) in [("producer_byte_rate", 1e12), ("request_percentage", 10_000)] {
            var change = AlterClientQuotasRequest.OpData()
            (change.key, change.value) = (key, value)
            entry.ops.append(change)
        }
        var quotas = AlterClientQuotasRequest()
        quotas.entries = [entry]

        let codes =
            try call(acls, version: 1).results.map(\.errorCode)
            + call(quotas, version: 0).entries.map(\.errorCode)
        if codes != [0, 0] { throw BenchmarkFailed("ACL and quotas were answered with \(codes)") }
    }
}
