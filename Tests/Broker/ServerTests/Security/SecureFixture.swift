import ApusPrimitives
import ApusSecurity
import ApusWireProtocol
import Testing

@testable import ApusServer
@testable import ApusSettings

/// A broker whose clients log in, with access rules. On a second listener there is no login: for an operator, who
/// may do everything.
final class SecureFixture {
    let broker: BrokerFixture

    /// Kafka's numbers.
    enum Operation: Int8 {
        case read = 3
        case write, create, delete
        case describe = 8
        case alterConfigs = 11
    }
    let admin: TestClient

    init(_ overrides: [String] = []) throws {
        broker = try BrokerFixture(
            [
                "listeners=SASL_PLAINTEXT://127.0.0.1:0,PLAINTEXT://127.0.0.1:0",
                "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512",
                "listener.name.sasl_plaintext.plain.sasl.jaas.config="
                    + "org.apache.kafka.common.security.plain.PlainLoginModule required"
                    + " user_alice=\"hers\" user_bob=\"his\";",
                "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
                "super.users=User:ANONYMOUS", "connection.failed.authentication.delay.ms=0",
            ] + overrides)
        admin = try TestClient(port: broker.broker.listeners[1].port)
    }

    func connect() throws -> TestClient { try broker.connect() }

    /// A client that has logged in by PLAIN.
    func connect(as user: String, _ password: String) throws -> TestClient {
        let client = try connect()
        #expect(try client.login(PlainLogin(user: user, password: Secret(password))).errorCode == 0)
        return client
    }

    /// Makes a rule about a topic, group or other thing; by default for one of that name.
    func allow(
        _ user: String, _ operation: Operation, type: Int8 = 2, _ name: String, pattern: Int8 = 3,
        permission: Int8 = 3
    ) throws {
        try admin.allow(user, operation, type: type, name, pattern: pattern, permission: permission)
    }
}

extension TestClient {
    func allow(
        _ user: String, _ operation: SecureFixture.Operation, type: Int8 = 2, _ name: String,
        pattern: Int8 = 3, permission: Int8 = 3
    ) throws {
        var rule = CreateAclsRequest.AclCreation()
        (rule.resourceType, rule.resourceName, rule.resourcePatternType) = (type, name, pattern)
        (rule.principal, rule.host) = ("User:\(user)", "*")
        (rule.operation, rule.permissionType) = (operation.rawValue, permission)
        var request = CreateAclsRequest()
        request.creations = [rule]
        #expect(try call(request).results.first?.errorCode == 0)
    }
}

extension TestClient {
    func choose(_ mechanism: String) throws -> SaslHandshakeResponse {
        var request = SaslHandshakeRequest()
        request.mechanism = mechanism
        return try call(request)
    }

    func authenticate(_ message: some Sequence<UInt8>) throws -> SaslAuthenticateResponse {
        var request = SaslAuthenticateRequest()
        request.authBytes = Bytes(Array(message))
        return try call(request)
    }

    func login(_ login: PlainLogin) throws -> SaslAuthenticateResponse {
        #expect(try choose("PLAIN").errorCode == 0)
        return try authenticate(login.message)
    }

    func login(
        _ mechanism: ScramMechanism, user: String, _ password: String
    ) throws -> SaslAuthenticateResponse {
        #expect(try choose(mechanism.name).errorCode == 0)
        var scram = ScramClient(mechanism, user: user, password: Secret(password), nonce: "abc")
        let challenge = try authenticate(scram.first.utf8)
        guard challenge.errorCode == 0 else { return challenge }
        let last = try authenticate(
            try scram.answer(to: try #require(challenge.authBytes.text)).utf8)
        if last.errorCode == 0 { try scram.check(try #require(last.authBytes.text)) }
        return last
    }
}
