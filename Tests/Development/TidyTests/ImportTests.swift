import Testing

@Suite("Modules know only those below them")
struct ImportTests {
    private let graph = ModuleGraph.declared

    /// What comes with the compiler and costs nothing at start.
    private static let toolchain: Set<String> = [
        "Swift", "Glibc", "Musl", "Darwin", "Dispatch", "Synchronization",
    ]

    private func imports(of module: String) -> Set<String> {
        let lines = SourceTree.shipped.filter { $0.module == module }.flatMap(\.code)
        return Set(lines.compactMap(importedModule).map(folder(ofModule:)))
    }

    @Test("Package.swift names what each module imports, and nothing else")
    func declared() {
        // The modules in C have no imports to compare.
        for module in graph.modules where SourceTree.modules.contains(module.name) {
            let imported = imports(of: module.name).subtracting(
                Self.toolchain.union(["Foundation"]))
            #expect(imported == module.imports, "the imports of \(module.folder)")
        }
    }

    @Test("a module is named after its folder, and only LogCore and the programs lack the prefix")
    func names() {
        for module in graph.modules {
            #expect(folder(ofModule: module.target).lowercased() == module.name.lowercased())
            #expect(module.target.contains("Apus") || module.isProgram || module.name == "LogCore")
        }
    }

    @Test("a module imports only those before it, so a folder of Sources does too")
    func order() { #expect(graph.disorder == []) }

    @Test("the check of the order finds an import from above, and a group in two places")
    func disorder() {
        let graph = ModuleGraph(
            manifest: """
                let sources: [Target] = [
                    cModule("ApusC", "Low/C"),
                    module("ApusA", "High/A", ["ApusB", "ApusC"]),
                    module(
                        "ApusB", "Low/B", ["ApusC"], exclude: ["Page"]),
                ]

                """)
        #expect(
            graph.disorder == [
                "A imports B, which does not stand before it",
                "B stands apart from the rest of Low",
            ])
    }

    @Test("Package.swift names every folder of Sources and of its groups")
    func known() throws {
        let groups = try SourceTree.folders(in: "Sources")
        let folders = try groups.flatMap { group in
            graph.isGroup(group)
                ? try SourceTree.folders(in: "Sources/" + group).map { group + "/" + $0 } : [group]
        }
        #expect(folders.sorted() == graph.modules.map(\.folder).sorted())
    }

    @Test("only the two libraries for Foundation's types import Foundation, and no program does")
    func foundation() {
        let users = SourceTree.modules.filter { imports(of: $0).contains("Foundation") }
        #expect(users == ["JSON", "SchemaFoundation"])
        for module in SourceTree.modules where !users.contains(module) {
            #expect(imports(of: module).isDisjoint(with: users), "\(module)")
        }
    }

    @Test(
        "a program compiles nothing that it has no use for",
        arguments: [
            ("LogCore", ["WireProtocol", "Networking"]),
            ("Client", ["LogEngine", "Metadata"]),
            ("Events", ["Client", "Server"]),
            ("EventsClient", ["Server"]),
            ("EventsSQL", ["Client", "Networking"]),
            ("brokerd", ["SQL"]),
            ("Connectors", ["SQL"]),
            ("gatewayd", ["Metadata", "Server"]),
            ("apus", ["Coordination", "Replication", "GroupsAndTransactions"]),
            ("Server", ["Administration", "Daemon", "Arguments"]),
            ("EventsNode", ["Daemon", "Arguments"]),
            ("Replication", ["Coordination"]),
            ("GroupsAndTransactions", ["Coordination", "Replication", "Networking", "LogEngine"]),
        ])
    func apart(module: String, others: [String]) {
        #expect(([module] + others).allSatisfy { graph[$0] != nil })
        #expect(graph.reach(of: module).intersection(others) == [])
    }

    @Test("state machines know no files, sockets or locks")
    func machines() {
        let banned: Set = ["LogEngine", "LogCore", "Networking", "Connections", "Synchronization"]
        let machines = SourceTree.shipped.filter { $0.components.contains("Machine") }
        #expect(Set(machines.map(\.module)).isSuperset(of: ["Coordination", "Replication"]))
        let found = machines.filter { file in
            !banned.isDisjoint(with: file.code.compactMap(importedModule).map(folder(ofModule:)))
        }
        #expect(found.map(\.path) == [])
    }

    @Test(
        "an import is found in any of its forms",
        arguments: [
            ("import A", "A"), ("internal import A", "A"), ("@testable import A", "A"),
            ("package import struct A.B", "A"), ("@preconcurrency internal import A", "A"),
            ("let important = 1", nil), ("case import", nil), ("  import A.B", "A"),
        ] as [(String, String?)])
    func forms(line: String, module: String?) {
        #expect(importedModule(line) == module)
    }
}

/// The module that a line of code imports.
private func importedModule(_ line: String) -> String? {
    let words = line.split(separator: " ").map(String.init)
    guard let place = words.firstIndex(of: "import"),
        words[..<place].allSatisfy({ $0.hasPrefix("@") || accessLevels.contains($0) })
    else { return nil }
    let rest = words[(place + 1)...].drop(while: importKinds.contains)
    return rest.first?.split(separator: ".").first.map(String.init)
}

private let accessLevels: Set<String> = [
    "public", "package", "internal", "fileprivate", "private",
]
private let importKinds: Set<String> = [
    "struct", "class", "enum", "protocol", "func", "var", "let", "typealias",
]
