import Foundation
import Testing

@Suite("What differs between systems stays in one place")
struct PlatformTests {
    /// The exit code of a program, and all that it has printed.
    private func run(_ arguments: [String]) throws -> (code: Int32, messages: String) {
        let (program, output) = (Process(), Pipe())
        program.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        program.currentDirectoryURL = URL(fileURLWithPath: SourceTree.root)
        program.arguments = arguments
        program.standardOutput = output
        program.standardError = output
        try program.run()
        let messages = output.fileHandleForReading.readDataToEndOfFile()
        program.waitUntilExit()
        return (program.terminationStatus, String(decoding: messages, as: UTF8.self))
    }

    /// The paths of the files with this suffix in folders of `Sources/Base`.
    private func files(in folders: [String], of suffix: String) throws -> [String] {
        try folders.map { "Sources/Base/" + $0 }.flatMap { folder in
            try FileManager.default.contentsOfDirectory(atPath: SourceTree.root + "/" + folder)
                .filter { $0.hasSuffix(suffix) }.map { folder + "/" + $0 }
        }
    }

    /// The lines of such files in the platform's three targets.
    private func platformLines(in folder: String, of suffix: String) throws -> [Substring] {
        try files(in: ["CPlatform", "CSockets", "CChildren"].map { $0 + folder }, of: suffix)
            .flatMap { SourceTree.text($0)?.split(separator: "\n") ?? [] }
    }

    /// The files that import one of these modules.
    private func importers(of names: [String]) -> [SourceFile] {
        SourceTree.shipped.filter { file in
            file.code.contains { line in names.contains { line.hasSuffix("import \($0)") } }
        }
    }

    @Test("only the tools for Linux import the C library")
    func systemImports() {
        let modules = Set(importers(of: ["Glibc", "Musl", "Darwin"]).map(\.module))
        #expect(modules == ["Benchmarks", "Simulation", "simulate", "wiregen"])
    }

    @Test("no Swift code depends on the system, which scripts/darwin could not follow")
    func conditions() {
        let files = SourceTree.shipped.filter { file in
            file.code.contains { line in
                line.contains("#if")
                    && ["canImport(", "os(", "arch("].contains { line.contains($0) }
            }
        }
        #expect(files.map(\.path) == [])
    }

    @Test("the platform's calls are made only in folders named Posix")
    func platformImports() {
        let files = importers(of: ["CApusPlatform", "CApusSockets", "CApusChildren"])
        let folders = Set(files.map { $0.components[1...2].joined(separator: "/") })
        #expect(folders == ["Primitives/Posix", "Networking/Posix", "apus/Posix"])
    }

    @Test("the platform's headers show Swift nothing of the C library but its error numbers")
    func headers() throws {
        let lines = try platformLines(in: "/include", of: ".h")
        let included = Set(lines.filter { $0.hasPrefix("#include <") }.map { $0.dropFirst(9) })
        #expect(included == ["<errno.h>", "<features.h>", "<stddef.h>", "<stdint.h>"])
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
                "ObjectStorage", "CPlatform", "CCodecs", "CZstd", "CLZ4",
            ])
        let replacers = graph.modules.filter {
            !graph.reach(of: $0.name).isDisjoint(with: ["COldGlibc", "CAllocations"])
        }
        #expect(replacers.map(\.name) == ["COldGlibc", "CAllocations", "Simulation", "simulate"])
        let programs = graph.modules.filter(\.isProgram).map(\.name)
        #expect(programs == ["brokerd", "controllerd", "gatewayd", "apus"])
        #expect(programs.allSatisfy { graph.reach(of: $0).contains("CTLS") })
    }

    /// By the tests above, LogCore's Swift code reaches the C library only through these two targets.
    @Test(
        "LogCore imports no function that uses the network or starts a program",
        arguments: ["-UAPUS_PORTABLE", "-DAPUS_PORTABLE"])
    func importedFunctions(variant: String) throws {
        let targets = ["CPlatform", "CCodecs"]
        let library = NSTemporaryDirectory() + "/apus-\(UUID()).so"
        defer { try? FileManager.default.removeItem(atPath: library) }
        let includes = targets.map { "-ISources/Base/\($0)/include" }
        let sources = try files(in: targets, of: ".c")
        let linked = try run(
            ["clang", "-shared", "-fPIC", variant, "-o", library] + includes + sources)
        try #require(linked.code == 0, "\(linked.messages)")
        let lines = try run(["nm", "-u", library]).messages.split(separator: "\n")
        let names = lines.compactMap { $0.split(separator: " ").last?.prefix { $0 != "@" } }
        #expect(names.contains("flock"))
        let banned = [
            "socket", "connect", "bind", "listen", "accept", "send", "recv", "setsock", "getsock",
            "getpeer", "getaddr", "getname", "gethostby", "epoll", "exec", "fork", "vfork",
            "posix_spawn", "system", "popen", "wait", "apus_",
        ]
        #expect(names.filter { name in banned.contains { name.hasPrefix($0) } } == [])
    }

    @Test("the platform's C files export only names of ours")
    func exports() throws {
        let lines = try platformLines(in: "", of: ".c")
        let exported = lines.filter {
            ($0.first?.isLetter == true || $0.hasPrefix("_Bool ")) && $0.contains("(")
                && !$0.hasPrefix("static ")
        }
        #expect(!exported.isEmpty)
        #expect(exported.filter { !$0.prefix { $0 != "(" }.contains("apus_") } == [])
    }

    @Test(
        "a build for another system stops with one clear error",
        arguments: ["arm64-apple-ios", "x86_64-unknown-freebsd", "x86_64-pc-windows-msvc"])
    func elsewhere(target: String) throws {
        let header = "Sources/Base/CPlatform/include/cplatform.h"
        let (code, messages) = try run([
            "clang", "-fsyntax-only", "-x", "c", header, "-target", target,
        ])
        #expect(code != 0)
        #expect(
            messages.contains("Apus builds only on Linux with glibc and on macOS"), "\(messages)")
        #expect(messages.contains("1 error generated"), "\(messages)")
    }
}
