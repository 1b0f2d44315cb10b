import Foundation
import Testing

@Suite("What is Linux's stays in one place")
struct PlatformTests {
    /// The exit code and the messages of the C compiler for the platform's header.
    private func compileHeader(_ options: [String]) throws -> (code: Int32, messages: String) {
        let (compiler, output) = (Process(), Pipe())
        compiler.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        let header = SourceTree.root + "/Sources/Base/CPlatform/include/cplatform.h"
        compiler.arguments = ["clang", "-fsyntax-only", "-x", "c", header] + options
        compiler.standardError = output
        try compiler.run()
        let messages = output.fileHandleForReading.readDataToEndOfFile()
        compiler.waitUntilExit()
        return (compiler.terminationStatus, String(decoding: messages, as: UTF8.self))
    }

    @Test("a library imports the C library only in its folder Posix")
    func imports() {
        let programs = [
            "brokerd", "controllerd", "gatewayd", "apus", "simulate", "wiregen", "Benchmarks",
        ]
        let system = ["Glibc", "Musl", "Darwin", "CApusPlatform"]
        let files = SourceTree.shipped.filter { file in
            !(programs + ["Simulation"]).contains(file.module)
                && file.code.contains { line in system.contains { line.hasSuffix("import \($0)") } }
        }
        let folders = Set(files.map { $0.components[1...2].joined(separator: "/") })
        #expect(folders == ["Primitives/Posix", "Networking/Posix"])
    }

    @Test("the log names the kernel's files only in Primitives/Posix")
    func kernelFiles() {
        let files = SourceTree.shipped.filter { file in
            ["Primitives", "RecordFormat", "Codecs", "LogEngine", "LogCore"].contains(file.module)
                && file.lines.contains { line in
                    ["\"/proc/", "\"/sys/", "\"/dev/"].contains { contains($0, in: line) }
                }
        }
        #expect(Set(files.map { $0.components[2] }) == ["Posix"])
    }

    @Test("LogCore links no TLS, and no library replaces a function of the C library")
    func links() {
        let graph = ModuleGraph.declared
        #expect(
            graph.reach(of: "LogCore") == [
                "LogCore", "LogEngine", "Codecs", "RecordFormat", "Primitives", "Archive",
                "ObjectStorage", "CPlatform", "CZstd", "CLZ4",
            ])
        let replacers = graph.modules.filter {
            !graph.reach(of: $0.name).isDisjoint(with: ["COldGlibc", "CAllocations"])
        }
        #expect(replacers.map(\.name) == ["COldGlibc", "CAllocations", "Simulation", "simulate"])
        let programs = graph.modules.filter(\.isProgram).map(\.name)
        #expect(programs == ["brokerd", "controllerd", "gatewayd", "apus"])
        #expect(programs.allSatisfy { graph.reach(of: $0).contains("CTLS") })
    }

    @Test("the platform's C files export only names of ours, and load no library")
    func exports() throws {
        let folder = "Sources/Base/CPlatform/"
        let names = try FileManager.default.contentsOfDirectory(
            atPath: SourceTree.root + "/" + folder)
        let lines = names.filter { $0.hasSuffix(".c") }
            .flatMap { SourceTree.text(folder + $0)?.split(separator: "\n") ?? [] }
        let exported = lines.filter {
            $0.first?.isLetter == true && $0.contains("(") && !$0.hasPrefix("static ")
        }
        #expect(!exported.isEmpty)
        #expect(exported.filter { !$0.prefix { $0 != "(" }.contains("apus_") } == [])
        #expect(lines.filter { $0.contains("dlopen") } == [])
    }

    @Test(
        "a build for another system stops with one clear error",
        arguments: ["arm64-apple-macosx", "x86_64-unknown-freebsd", "x86_64-pc-windows-msvc"])
    func elsewhere(target: String) throws {
        let (code, messages) = try compileHeader(["-target", target])
        #expect(code != 0)
        #expect(messages.contains("Apus builds only on Linux with glibc"), "\(messages)")
        #expect(messages.contains("1 error generated"), "\(messages)")
    }
}
