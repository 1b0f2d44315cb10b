import Foundation
import Testing

@Suite("What differs between systems stays in one place")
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
        let files = importers(of: ["CApusPlatform"])
        let folders = Set(files.map { $0.components[1...2].joined(separator: "/") })
        #expect(folders == ["Primitives/Posix", "Networking/Posix"])
    }

    @Test("the platform's headers show Swift nothing of the C library but its error numbers")
    func headers() throws {
        let folder = "Sources/Base/CPlatform/include/"
        let names = try FileManager.default.contentsOfDirectory(
            atPath: SourceTree.root + "/" + folder)
        let lines = names.flatMap { SourceTree.text(folder + $0)?.split(separator: "\n") ?? [] }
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

    @Test("the platform's C files export only names of ours")
    func exports() throws {
        let folder = "Sources/Base/CPlatform/"
        let names = try FileManager.default.contentsOfDirectory(
            atPath: SourceTree.root + "/" + folder)
        let lines = names.filter { $0.hasSuffix(".c") }
            .flatMap { SourceTree.text(folder + $0)?.split(separator: "\n") ?? [] }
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
        let (code, messages) = try compileHeader(["-target", target])
        #expect(code != 0)
        #expect(
            messages.contains("Apus builds only on Linux with glibc and on macOS"), "\(messages)")
        #expect(messages.contains("1 error generated"), "\(messages)")
    }
}
