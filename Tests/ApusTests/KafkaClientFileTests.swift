import ApusBrokerHarness
import ApusPrimitives
import Foundation
import Testing

@testable import apus

@Suite("Client files that were written for Kafka")
struct KafkaClientFileTests {
    @Test("a scheme before an address, and settings without effect, are accepted")
    func accepted() async throws {
        let desk = try Desk.secure()
        let scheme = try desk.file(.plain, ["bootstrap.servers=PLAINTEXT://\(desk.broker.address)"])
        await desk("topic create orders -F \(scheme)")
        #expect(await desk("topic list -b PLAINTEXT://\(desk.broker.address)").count == 2)
        let extra = [
            "ssl.truststore.type=PEM", "ssl.client.auth=required",
            "ssl.trustmanager.algorithm=PKIX", "ssl.provider=SunJSSE",
            "sasl.kerberos.service.name=kafka", "sasl.login.refresh.window.factor=0.8",
        ]
        await desk("topic list -F \(try desk.file(.saslSSL, Desk.bob + extra))")
        let unused = extra + ["ssl.endpoint.identification.algorithm="]
        await desk("topic list -F \(try desk.file(.plain, unused))")
    }

    @Test("what is misspelt or unsafe to ignore is refused before anything is sent")
    func refused() async throws {
        let desk = try Desk()
        let address = desk.broker.address
        for (lines, reason) in [
            ("bootstrap.server=\(address)", "did you mean bootstrap.servers?"),
            ("BOOTSTRAP_SERVERS=\(address)", "did you mean bootstrap.servers?"),
            ("bootstrap.controllers=\(address)", "name brokers in bootstrap.servers"),
            ("ssl.trustmanager.algoritm=PKIX", "did you mean ssl.trustmanager.algorithm?"),
            ("ssl.engine.factory.class=a.Pinning", "Java classes cannot be run"),
            ("config.providers=env\nsasl.password=${env:hush}", "the config provider env"),
        ] {
            let name = UUID().uuidString
            try desk.place.write(Bytes(lines), to: name)
            let outcome = await desk.run("topic list -F \(desk.place.path)/\(name)")
            #expect(outcome.code == .usage && outcome.errors.contains(reason), "\(outcome.errors)")
            #expect(!outcome.errors.contains("hush"))
        }
    }

    @Test("a setting that would change what is read or written gets a warning with its option")
    func warnings() async throws {
        let desk = try Desk()
        let file = try desk.file(.plain, ["group.id=g", "transactional.id=t"])
        let produced = await desk.run("produce orders -F \(file)", input: "one\n")
        #expect(produced.errors.contains("transactional.id has no effect\n"))
        let consumed = await desk.run("consume orders --max 1 --from-beginning -F \(file)")
        #expect(consumed.errors.contains("group.id has no effect; use --group"))
        #expect(consumed.lines == ["one"])
        let member = await desk.run("consume orders --max 1 --group g -F \(file)")
        #expect(!member.errors.contains("no effect"))
        #expect(await !desk.run("topic list -F \(file)").errors.contains("no effect"))
    }
}
