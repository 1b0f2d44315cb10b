internal import ApusPrimitives
internal import ApusTestSupport
internal import Foundation
internal import Testing

@testable internal import apus

@Suite("apus dev runs a command with a broker of its own")
struct DevTests {
    /// One run, with a directory of its own for what is temporary.
    private struct Run {
        let place: Place
        let process = Process()
        let input = Pipe()
        let output = Pipe()
        let errors = Pipe()

        init(_ arguments: String..., variables: [String: String] = [:]) throws {
            place = try Place()
            process.executableURL = Executable.url
            process.arguments = ["dev"] + arguments
            process.environment = ProcessInfo.processInfo.environment.merging(
                variables.merging(["TMPDIR": place.path]) { $1 }
            ) { $1 }
            process.standardInput = input
            process.standardOutput = output
            process.standardError = errors
            try process.run()
        }

        /// What the command says first.
        func firstLine() throws -> String {
            var line = Data()
            while let byte = try output.fileHandleForReading.read(upToCount: 1),
                byte != Data("\n".utf8)
            {
                line += byte
            }
            return String(decoding: line, as: UTF8.self)
        }

        /// Waits for its end, and expects that nothing stays behind.
        func end() throws -> (code: Int32, output: String, errors: String) {
            let said = try output.fileHandleForReading.readToEnd() ?? Data()
            let complained = try errors.fileHandleForReading.readToEnd() ?? Data()
            process.waitUntilExit()
            #expect(try place.names() == [])
            return (
                process.terminationStatus, String(decoding: said, as: UTF8.self),
                String(decoding: complained, as: UTF8.self)
            )
        }
    }

    @Test("the command finds the broker, and its exit code is the answer")
    func runs() throws {
        let script = """
            echo hello | "$0" produce greetings && "$0" consume greetings &&
            echo "$KAFKA_BOOTSTRAP_SERVERS" && cat "$KCAT_CONFIG" && exit 7
            """
        let run = try Run("--", "sh", "-c", script, Executable.url.path).end()
        #expect(run.code == 7)
        #expect(run.errors == "apus: topic \"greetings\" did not exist and was created\n")
        let lines = run.output.split(separator: "\n")
        #expect(lines.prefix(2) == ["1 record acknowledged", "hello"])
        #expect(lines.count == 4 && lines[2].hasPrefix("127.0.0.1:"))
        #expect(lines.last == "bootstrap.servers=\(lines[2])")
    }

    @Test("settings reach the broker, and its log can be kept")
    func settings() throws {
        let place = try Place()
        let run = try Run(
            "--override", "auto.create.topics.enable=false", "--log", "\(place.path)/broker.log",
            "--", "sh", "-c", #"echo a | "$0" produce t"#, Executable.url.path
        ).end()
        #expect(run.code == 1 && run.errors.contains("topic \"t\" does not exist"))
        #expect(try place.content("broker.log").count > 0)
    }

    @Test("--sql adds a registry and SQL, which take no settings from the command's variables")
    func sql() throws {
        let script = #"echo "$SCHEMA_REGISTRY_URL" && echo "$KSQL_URL""#
        let run = try Run("--sql", "sh", "-c", script, variables: ["KSQL_LISTENERS": "nonsense"])
            .end()
        let urls = Set(run.output.split(separator: "\n"))
        #expect(run.code == 0 && run.errors == "")
        #expect(urls.count == 2 && urls.allSatisfy { $0.hasPrefix("http://127.0.0.1:") })
    }

    @Test("--console opens a console that knows the registry and SQL")
    func console() throws {
        let script = """
            "$0" config get --broker 1 --all | grep '^console' &&
            echo "$APUS_CONSOLE_URL" "$SCHEMA_REGISTRY_URL" "$KSQL_URL"
            """
        let run = try Run("--sql", "--console", "sh", "-c", script, Executable.url.path).end()
        let lines = run.output.split(separator: "\n")
        let urls = lines.last?.split(separator: " ") ?? []
        try #require(run.code == 0 && urls.count == 3, "\(run.errors)")
        #expect(run.errors == "apus dev: the console is at \(urls[0])\n")
        for (key, url) in zip(["console.schema.registry.url", "console.sql.url"], urls[1...]) {
            #expect(lines.contains { $0.hasPrefix(key) && $0.contains(url) }, "\(run.output)")
        }
    }

    @Test("--schemas adds a registry, which takes no settings from the command's variables")
    func schemas() throws {
        let script = #""$0" schema list && echo "$SCHEMA_REGISTRY_URL $SCHEMA_REGISTRY_BASIC_AUTH""#
        let run = try Run(
            "--schemas", "sh", "-c", script, Executable.url.path,
            variables: ["SCHEMA_REGISTRY_BASIC_AUTH": "kept"]
        ).end()
        #expect(run.code == 0, "\(run.errors)")
        #expect(run.output.contains("http://127.0.0.1:") && run.output.hasSuffix(" kept\n"))
    }

    @Test("what cannot be run has a shell's exit code")
    func notRun() throws {
        let missing = try Run("--", "no-such-program").end()
        #expect(missing.code == 127)
        #expect(
            missing.errors == "apus dev: no-such-program: cannot start: No such file or directory\n"
        )
        #expect(try Run("--", "/").end().code == 126)
        #expect(try Run("--", "sh", "-c", "kill -9 $$").end().code == 137)
    }

    @Test("a broker that cannot start says why")
    func notStarted() throws {
        let run = try Run("--override", "node.id=x", "true").end()
        #expect(run.code == 1 && run.errors.contains("node.id=x"))
    }

    @Test("a signal reaches the command, which decides what becomes of it")
    func signal() throws {
        let run = try Run("--", "sh", "-c", "trap 'exit 3' TERM; echo ready; read line")
        #expect(try run.firstLine() == "ready")
        run.process.terminate()
        #expect(try run.end().code == 3)
    }

    @Test("the broker does not outlive an apus dev that is killed")
    func killed() async throws {
        let run = try Run("--", "sh", "-c", "echo $KAFKA_BOOTSTRAP_SERVERS; read line")
        let address = try run.firstLine()
        #expect(await apus("topic", "list", "--names", at: address).code == .success)
        kill(run.process.processIdentifier, SIGKILL)
        // A command that has reached the broker before its end retries for its whole timeout.
        let probe = ["topic", "list", "-b", address, "--timeout", "5s"]
        try await eventually { await Apus.run(probe, Shell.inMemory("/")) != .success }
        // Now the command ends, too.
        try run.input.fileHandleForWriting.close()
    }
}
