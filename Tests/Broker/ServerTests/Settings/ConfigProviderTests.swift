import ApusPrimitives
import ApusWireProtocol
import Glibc
import Testing

@testable import ApusDaemon
@testable import ApusServer
@testable import ApusSettings

@Suite("Config providers")
struct ConfigProviderTests {
    /// A node with these settings and all three providers. `@` stands for its directory.
    private func node(_ lines: String...) throws -> ContainerFixture {
        let fixture = try ContainerFixture(["POD_SECRET=hush-1", "POD_ID=7", "OTHER=hush-2"])
        try fixture.write("a=${env:OTHER}\nb=hush-3", to: "allowed/file")
        try fixture.write("hush-4\n", to: "allowed/password")
        try fixture.write("b=hush-5", to: "allowed-not/file")
        let linked = unsafe symlink("../allowed-not/file", "\(fixture.directory)/allowed/link")
        try #require(linked == 0)
        let providers = [("env", "EnvVar"), ("file", "File"), ("dir", "Directory")].map {
            "config.providers.\($0).class=org.apache.kafka.common.config.provider.\($1)ConfigProvider"
        }
        let lists = [
            "config.providers=env,file,dir", "config.providers.env.param.allowlist.pattern=POD_.*",
            "config.providers.file.param.allowed.paths=@/allowed",
            "config.providers.dir.param.allowed.paths=@/allowed",
        ]
        try fixture.write(
            (providers + lists + lines).joined(separator: "\n").replacing(
                "@", with: fixture.directory),
            to: "server.properties")
        return fixture
    }

    @Test(
        "a reference is replaced once",
        arguments: [
            ("${env:POD_SECRET}", "hush-1"), ("${file:@/allowed/file:b}", "hush-3"),
            ("${dir:@/allowed:password}", "hush-4"), ("${file:@/allowed/file:a}", "${env:OTHER}"),
            ("<${env:POD_ID}${other:a}${b}${env::POD_ID}>${", "<7${other:a}${b}7>${"),
        ])
    func replaced(text: String, value: String) throws {
        let fixture = try node("ssl.key.password=\(text)")
        #expect(try fixture.value("ssl.key.password") == value)
        #expect(try fixture.load().warnings == [])
    }

    @Test(
        "a reference without a value stops the start",
        arguments: [
            ("${env:OTHER}", "does not allow"), ("${env:POD_NONE}", "is not set"),
            ("${env:a:POD_ID}", "takes no path"), ("${file:@/allowed/file:c}", "no such key"),
            ("${file:@/allowed-not/file:b}", "allowed.paths"),
            ("${file:@/allowed/link:b}", "allowed.paths"),
            ("${file:@/allowed/../allowed-not/file:b}", "allowed.paths"),
            ("${dir:@/allowed:link}", "allowed.paths"), ("${dir:@:allowed/file}", "name of a file"),
        ])
    func missing(text: String, reason: String) throws {
        let problems = try node("ssl.key.password=\(text)").problems
        #expect(problems.count == 1 && problems[0].contains(reason), "\(problems)")
    }

    @Test(
        "an error does not quote the value",
        arguments: [
            "num.partitions", "listeners", "super.users", "process.roles",
            "inter.broker.listener.name",
        ])
    func errors(key: String) throws {
        let problems = try node("\(key)=${env:POD_SECRET}").problems.joined()
        #expect(
            problems.contains("${env:POD_SECRET}") && !problems.lowercased().contains("hush"),
            "\(problems)")
    }

    @Test("a container's listener follows from a variable of a Kubernetes service")
    func serviceVariable() throws {
        let fixture = try node()
        fixture.container.variables["POD_SERVICE_PORT"] = "9095"
        fixture.container.variables["KAFKA_ADVERTISED_LISTENERS"] =
            "PLAINTEXT://a:${env:POD_SERVICE_PORT}"
        #expect(try fixture.load().configuration.listeners.map(\.port) == [9095])
    }

    @Test("a description shows a number, but no text")
    func described() throws {
        let entries = try node("node.id=${env:POD_ID}", "broker.rack=${env:POD_SECRET}").load()
            .configuration.entries
        #expect(entries.first { $0.name == "node.id" }?.value == "7")
        #expect(entries.first { $0.name == "broker.rack" }?.isSensitive == true)
        #expect(!"\(entries)".contains("hush"))
    }

    @Test("a reference is refused in a change at run time")
    func dynamic() throws {
        let fixture = try BrokerFixture()
        let key = "listener.name.plaintext.ssl.key.password"
        let (code, message) = try fixture.connect().alter((4, "1"), [(key, "${env:HOME}")])
        #expect(code != .noError && message?.contains("only at startup") == true)
    }
}
