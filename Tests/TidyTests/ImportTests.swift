import Testing

@Suite("Modules know only those below them")
struct ImportTests {
    /// The arrows of the design, by folder. A module may also import the Swift modules below those.
    private static let arrows: [String: Set<String>] = [
        "Primitives": ["CPlatform"],
        "RecordFormat": ["Primitives", "CZstd", "CLZ4"],
        "Codecs": ["Primitives"],
        "JSON": ["Codecs", "Foundation"],
        "LogCore": ["Codecs", "RecordFormat", "Primitives"],
        "WireProtocol": ["Primitives"],
        "Balancing": ["Primitives"],
        "Networking": ["Primitives", "CPlatform", "CTLS"],
        "Health": ["WireProtocol", "Primitives"],
        "Console": [
            "WireProtocol", "RecordFormat", "Networking", "Security", "Primitives", "Health",
            "CConsolePage",
        ],
        "Security": ["Primitives", "CTLS"],
        "Metadata": ["WireProtocol", "RecordFormat"],
        "Peers": ["WireProtocol", "Networking", "Security"],
        "Settings": ["Metadata", "Networking", "Security"],
        "CoordinatorShards": ["Metadata"],
        "Coordination": ["Balancing", "Metadata", "Peers", "LogCore"],
        "Replication": ["Metadata", "Peers", "Settings", "LogCore"],
        "Requests": ["Coordination", "Replication", "CoordinatorShards"],
        "Metrics": ["Requests"],
        "Server": ["Metrics", "Console"],
        "Client": ["Security", "WireProtocol", "Networking", "RecordFormat", "Codecs", "Health"],
        "Simulation": [
            "Server", "Coordination", "LogCore", "Networking", "WireProtocol", "RecordFormat",
            "Primitives", "CAllocations", "Client",
        ],
        "brokerd": ["Server"],
        "controllerd": ["Server"],
        "apus": [
            "Client", "Security", "LogCore", "WireProtocol", "RecordFormat", "Balancing",
            "Settings", "Primitives",
        ],
        "simulate": [
            "Simulation", "Server", "LogCore", "Networking", "WireProtocol", "RecordFormat",
            "Security", "Primitives",
        ],
        "wiregen": [],
        "Benchmarks": [
            "Server", "Client", "LogCore", "Networking", "WireProtocol", "RecordFormat",
            "Primitives", "CPlatform", "CTLS",
        ],
    ]

    /// What comes with the compiler and costs nothing at start.
    private static let toolchain: Set<String> = [
        "Swift", "Glibc", "Musl", "Darwin", "Dispatch", "Synchronization",
    ]

    private static func reach(of module: String) -> Set<String> {
        let direct = arrows[module] ?? []
        let below = direct.flatMap(reach).filter { arrows[$0] != nil }
        return direct.union(below)
    }

    @Test("every import is an arrow of the design")
    func arrows() {
        var found: [String] = []
        for file in SourceTree.shipped {
            for (index, line) in file.code.enumerated() {
                guard let module = importedModule(line).map(folder(ofModule:)) else { continue }
                let allowed = Self.reach(of: file.module)
                if !allowed.contains(module), !Self.toolchain.contains(module) {
                    found.append(file.at(index, "\(file.module) may not import \(module)"))
                }
            }
        }
        #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))")
    }

    @Test("state machines know no files, sockets or locks")
    func machines() {
        let banned: Set = ["LogCore", "Networking", "Peers", "Synchronization"]
        let machines = SourceTree.shipped.filter { $0.components.contains("Machine") }
        #expect(Set(machines.map(\.module)).isSuperset(of: ["Coordination", "Replication"]))
        let found = machines.filter { file in
            !banned.isDisjoint(with: file.code.compactMap(importedModule).map(folder(ofModule:)))
        }
        #expect(found.map(\.path) == [])
    }

    @Test("the folders of the request path use only those below them")
    func requestFolders() {
        let order = [
            "Authorization", "Meters", "Runtime", "Shards", "Coordinators", "Fetch", "Produce",
            "Shares", "Handlers", "Security", "Routes",
        ]
        let files = SourceTree.shipped.filter { $0.module == "Requests" }
        #expect(Set(files.map { $0.components[2] }) == Set(order))
        func level(_ file: SourceFile) -> Int { order.firstIndex(of: file.components[2]) ?? 0 }
        var levels: [Substring: Int] = [:]
        for file in files {
            for name in file.code.compactMap(declaredType) { levels[name] = level(file) }
        }
        var found: [String] = []
        for file in files {
            let own = level(file)
            for (index, line) in file.code.enumerated() {
                let names = line.split { !$0.isLetter && !$0.isNumber && $0 != "." }
                    .compactMap { $0.first == "." ? nil : $0.split(separator: ".").first }
                for name in names where levels[name] ?? 0 > own {
                    found.append(file.at(index, "\(name) is in a higher folder"))
                }
            }
        }
        #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))")
    }

    @Test("every module that exists has its arrows")
    func known() {
        let unknown = SourceTree.modules.filter { Self.arrows[$0] == nil }
        #expect(unknown.isEmpty)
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

/// The name of the type that a line declares at the top of a file, unless it is private.
private func declaredType(_ line: String) -> Substring? {
    if line.hasPrefix(" ") { return nil }
    let words = line.split { !$0.isLetter && !$0.isNumber }
        .drop { $0 == "package" || $0 == "final" }
    let kinds: Set<Substring> = ["struct", "class", "enum", "protocol", "typealias"]
    return words.first.map(kinds.contains) == true ? words.dropFirst().first : nil
}

/// The folder of a module: the names of all but LogCore have an "Apus" that their folders lack.
private func folder(ofModule name: String) -> String {
    if name.hasPrefix("CApus") { return "C" + name.dropFirst(5) }
    return name.hasPrefix("Apus") ? String(name.dropFirst(4)) : name
}

private let accessLevels: Set<String> = [
    "public", "package", "internal", "fileprivate", "private",
]
private let importKinds: Set<String> = [
    "struct", "class", "enum", "protocol", "func", "var", "let", "typealias",
]
