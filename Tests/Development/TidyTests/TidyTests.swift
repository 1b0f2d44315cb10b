import Testing

/// Fails with everything that was found, a line each.
private func expectNone(
    _ found: [String], sourceLocation: SourceLocation = #_sourceLocation
) {
    #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))", sourceLocation: sourceLocation)
}

/// The lines of `files` that `problem` has something against.
private func lines(
    of files: [SourceFile], problem: (SourceFile, _ code: String) -> String?
) -> [String] {
    files.flatMap { file in
        file.code.enumerated().compactMap { index, line in
            problem(file, line).map { file.at(index, $0) }
        }
    }
}

@Suite("The source tree keeps its rules")
struct TidyTests {
    private let written = SourceTree.shipped.filter { !$0.isGenerated }

    @Test("there is something to check")
    func nonEmpty() {
        #expect(SourceTree.modules.contains("Primitives"), "\(SourceTree.root)")
        #expect(!SourceTree.tests.isEmpty)
    }

    @Test("what would stop the process is not written")
    func traps() {
        expectNone(
            lines(of: written) { _, line in
                for banned in ["try!", "as!", "fatalError("] where contains(banned, in: line) {
                    return "\(banned) is banned: throw, or state the invariant in a precondition"
                }
                return nil
            })
    }

    @Test("time, chance and files are touched in Primitives only")
    func outsideWorld() {
        // wiregen and Benchmarks run beside the servers, never in one.
        let elsewhere = written.filter {
            !["Primitives", "wiregen", "Benchmarks"].contains($0.module)
        }
        expectNone(
            lines(of: elsewhere) { _, line in
                for banned in ["Date()", "SystemRandomNumberGenerator", "fopen"]
                where contains(banned, in: line) {
                    return "\(banned) is banned here: take it from the World"
                }
                return nil
            })
    }

    @Test("an EventLog takes time, chance, files and tasks from its runtime, so that seeds replay")
    func eventRuntime() {
        let layer = written.filter {
            ["Events", "EventsClient", "EventsState"].contains($0.module)
        }
        let others = layer.filter { $0.path != "Sources/Events/Events/Backend/EventRuntime.swift" }
        #expect(others.count == layer.count - 1 && Set(others.map(\.module)).count == 3)
        let banned = [
            "ContinuousClock", "SuspendingClock", "LogStore.now", "Task.sleep", "Task {", "Task(",
            "Task.detached", "PosixRandom", "PosixClock", "PosixFileSystem",
        ]
        expectNone(
            lines(of: others) { _, line in
                banned.first { contains($0, in: line) }.map {
                    "\($0) is banned here: use the backend's EventRuntime"
                }
            })
    }

    @Test("no Swift concurrency below the faces that Swift programs see")
    func concurrency() {
        let below = written.filter { file in
            !["Client", "apus", "LogCore"].contains(file.module) && !file.module.hasPrefix("Events")
                && file.module != "Catalogs"
                && !file.path.hasPrefix("Sources/Connect/")
                && !["SchemaClient", "SchemaSQL", "Administration", "ClusterBackup"].contains(
                    file.module)
                && file.path != "Sources/Base/Codecs/CodecPreparation.swift"
                && file.path != "Sources/Base/Codecs/CodecError.swift"
                && !file.path.hasPrefix("Sources/Query/SQL/Running/SQLSession")
                && file.path != "Sources/Query/SQL/Running/SQLTopics.swift"
                && file.path != "Sources/Query/SQL/Formats/SQLSchemas.swift"
                // A standby is a client of its source.
                && (file.module != "Standby" || file.components.contains("Machine"))
                && !file.path.hasPrefix("Sources/Development/Simulation/Standby/")
                // The gateway is a program on the client's API.
                && (file.module != "Gateway" || file.components.contains("Machine"))
                && !file.components.contains("Embedded")
                && !file.components.contains("Embedding")
                // The programs that the simulator runs on the client's API.
                && !file.path.hasPrefix("Sources/Development/Simulation/Client/")
                && !file.path.hasPrefix("Sources/Development/Simulation/Jobs/")
                && !file.path.hasPrefix("Sources/Development/Simulation/State/")
        }
        expectNone(
            lines(of: below) { _, line in
                for banned in ["async", "await", "actor", "Task"]
                where contains(banned, in: line, asMember: false) {
                    return "\(banned) is banned here: event loops and state machines only"
                }
                return nil
            })
    }

    @Test("whatever the compiler cannot prove says why it holds")
    func unproven() {
        let found = written.flatMap { file in
            file.code.enumerated().compactMap { index, line -> String? in
                for claim in ["@unchecked Sendable", "nonisolated(unsafe)"]
                where line.contains(claim) {
                    let near = file.lines[max(0, index - 8)...index]
                    if !near.contains(where: { $0.contains("//") }) {
                        return file.at(index, "\(claim) without a comment that says why it holds")
                    }
                }
                return nil
            }
        }
        expectNone(found)
    }

    @Test(
        "a node's state is owned through LoopBound or Guarded, and never merely claimed to be safe")
    func ownership() {
        let modules: Set = [
            "Console", "Health", "Coordination", "GroupsAndTransactions", "Metadata", "Metrics",
            "Connections", "AccessControl", "Patterns", "Replication",
            "Requests", "Server", "Daemon", "Settings", "Standby", "ZooKeeper",
        ]
        #expect(modules.isSubset(of: SourceTree.modules))
        expectNone(
            lines(of: written.filter { modules.contains($0.module) }) { _, line in
                ["@unchecked Sendable", "nonisolated(unsafe)"].first { line.contains($0) }.map {
                    "\($0) is banned here: use LoopBound or Guarded"
                }
            })
    }

    @Test("every lock of the log has a rank")
    func ranks() {
        expectNone(
            lines(of: written.filter { $0.module.hasPrefix("Log") }) { _, line in
                contains("Mutex", in: line)
                    ? "use Guarded, which has a place in the lock order" : nil
            })
    }

    @Test("a Secret has no ==, and prints as [hidden]")
    func secrets() throws {
        let home = try #require(
            written.first { $0.path == "Sources/Network/Security/Credentials/Secret.swift" })
        for property in ["description", "debugDescription"] {
            #expect(
                home.lines.contains { $0.hasSuffix("var \(property): String { \"[hidden]\" }") })
        }
        let comparisons = ["Equatable", "Hashable", "Comparable", "func =="]
        expectNone(
            lines(of: written) { file, line in
                if line.contains(".exposed ==") || line.contains(".exposed !=") {
                    return "compare secrets with `matches`, which takes constant time"
                }
                guard file.path == home.path || line.contains("Secret") else { return nil }
                if contains("extension Secret", in: line) {
                    return "keep Secret in one declaration"
                }
                return comparisons.first { contains($0, in: line) }.map {
                    "Secret must not have \($0)"
                }
            })
    }

    @Test("nothing is left for later in a comment")
    func postponed() {
        // Put together here, so that this file passes.
        let marks = ["TO" + "DO", "FIX" + "ME", "XX" + "X"]
        let found = (written + SourceTree.tests).flatMap { file in
            file.lines.enumerated().compactMap { index, line in
                marks.first { contains($0, in: line) }.map { file.at(index, "\($0)") }
            }
        }
        expectNone(found)
    }

    @Test("no file has more than 600 lines")
    func fileLength() {
        expectNone(
            (written + SourceTree.tests).filter { $0.lines.count > 601 }.map {
                "\($0.path) has \($0.lines.count - 1) lines: it has two jobs"
            })
    }

    @Test("no function has more than 120 lines")
    func functionLength() {
        let found = written.flatMap { file in
            FunctionBodies.find(in: file).filter { $0.count > 120 }.map { body in
                file.at(body.line, "a body of \(body.count) lines")
            }
        }
        expectNone(found)
    }

    @Test("each module opens with a README")
    func readme() {
        let found = SourceTree.modules.compactMap { module -> String? in
            let folder = ModuleGraph.declared[module].map { "Sources/" + $0.folder } ?? module
            let text = SourceTree.text("\(folder)/README.md") ?? ""
            let count = text.split(separator: "\n", omittingEmptySubsequences: false).count - 1
            return count >= 8 ? nil : "\(folder)/README.md has \(max(0, count)) lines, not 8"
        }
        expectNone(found)
    }

    @Test("the package can be depended on: no unsafe flags, no other packages")
    func manifest() throws {
        let text = try #require(SourceTree.text("Package.swift"))
        let code = CodeOnly.blank(text)
        #expect(!contains("unsafeFlags", in: code))
        #expect(!code.contains(".package("))
    }
}
