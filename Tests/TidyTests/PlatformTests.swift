import Foundation
import Testing

@Suite("What is Linux's stays in one place")
struct PlatformTests {
    /// The targets that a target of Package.swift depends on, directly or not, and itself.
    private func linked(by name: String) throws -> Set<String> {
        let manifest = try #require(SourceTree.text("Package.swift")).filter { !$0.isWhitespace }
        let folder = name.hasPrefix("Apus") ? String(name.dropFirst(4)) : name
        let heads = [
            "module(\"\(folder)\",[", "executable(\"\(name)\",[", "name:\"\(name)\",dependencies:[",
        ]
        guard let head = heads.lazy.compactMap({ manifest.range(of: $0) }).first else {
            #expect(name.hasPrefix("CApus"), "\(name) is not in Package.swift")
            return [name]
        }
        let direct = manifest[head.upperBound...].prefix { $0 != "]" }.split { "\",".contains($0) }
        return try direct.reduce([name]) { try $0.union(linked(by: String($1))) }
    }

    /// The exit code and the messages of the C compiler for the platform's header.
    private func compileHeader(_ options: [String]) throws -> (code: Int32, messages: String) {
        let (compiler, output) = (Process(), Pipe())
        compiler.executableURL = URL(fileURLWithPath: "/usr/bin/env")
        let header = SourceTree.root + "/Sources/CPlatform/include/cplatform.h"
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
    func links() throws {
        #expect(
            try linked(by: "LogCore") == [
                "LogCore", "ApusLogEngine", "ApusCodecs", "ApusRecordFormat", "ApusPrimitives",
                "ApusArchive", "ApusObjectStorage", "CApusPlatform",
                "CApusZstd", "CApusLZ4",
            ])
        for library in ["ApusServer", "ApusClient", "ApusJSON"] {
            #expect(
                try linked(by: library).isDisjoint(with: ["CApusOldGlibc", "CApusAllocations"]))
        }
        #expect(try linked(by: "gatewayd").isDisjoint(with: ["ApusMetadata", "ApusLogEngine"]))
        for program in ["brokerd", "controllerd", "gatewayd", "apus"] {
            #expect(try linked(by: program).isSuperset(of: ["CApusOldGlibc", "CApusTLS"]))
        }
    }

    @Test("the platform's C files export only names of ours, and load no library")
    func exports() throws {
        let folder = "Sources/CPlatform/"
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
