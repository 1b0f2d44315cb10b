import Testing

@Suite("Modules know only those below them")
struct ImportTests {
    /// The arrows of the design, by folder. A module may also import the Swift modules below those.
    private static let arrows: [String: Set<String>] = [
        "Primitives": ["CPlatform"],
        "RecordFormat": ["Primitives", "CZstd", "CLZ4"],
        "Codecs": ["Primitives"],
        "JSON": ["Codecs", "Foundation"],
        "JSONText": ["Primitives"],
        "Patterns": [],
        "Schemas": ["JSONText", "Patterns", "Primitives"],
        "LogEngine": ["RecordFormat", "Primitives"],
        "ObjectStorage": ["Primitives"],
        "Archive": ["LogEngine", "ObjectStorage"],
        "LogInspection": ["LogEngine"],
        "LogCore": ["LogEngine", "Archive", "Codecs"],
        "WireProtocol": ["Primitives"],
        "Balancing": ["Primitives"],
        "Networking": ["Primitives", "CPlatform", "CTLS"],
        "Health": ["WireProtocol", "Primitives"],
        "Console": [
            "WireProtocol", "RecordFormat", "Networking", "Security", "Primitives", "Health",
            "CConsolePage",
        ],
        "AccessControl": ["WireProtocol"],
        "Security": ["JSONText", "Primitives", "CTLS"],
        "S3": ["ObjectStorage", "Networking", "Security", "JSONText"],
        "Requesting": ["WireProtocol", "Security"],
        "Metadata": ["AccessControl", "WireProtocol", "RecordFormat"],
        "Peers": ["Requesting", "Networking"],
        "ZooKeeper": ["Networking", "Security"],
        "Settings": ["Metadata", "Networking", "Security"],
        "CoordinatorShards": ["Metadata", "Patterns"],
        "Coordination": ["Balancing", "Metadata", "Peers", "LogEngine"],
        "Replication": ["Metadata", "Peers", "Settings", "Archive"],
        "Requests": ["Coordination", "Replication", "CoordinatorShards"],
        "Metrics": ["Requests"],
        "Keeper": ["Archive", "Settings"],
        "Server": ["Metrics", "Keeper", "Console", "ZooKeeper", "S3", "LogCore"],
        "Client": ["Requesting", "Networking", "RecordFormat", "Codecs", "Health"],
        "Gateway": ["Client", "Schemas", "JSONText", "AccessControl"],
        "gatewayd": ["Gateway"],
        "SchemaClient": ["Client", "Schemas"],
        "SchemaFoundation": ["SchemaClient", "Foundation"],
        "Events": ["LogCore"],
        "EventsClient": ["Events", "Client"],
        "EventsNode": ["EventsClient", "Server"],
        "Simulation": [
            "Server", "Coordination", "LogCore", "Networking", "WireProtocol", "RecordFormat",
            "Primitives", "CAllocations", "Client",
        ],
        "brokerd": ["Server"],
        "controllerd": ["Server"],
        "apus": [
            "Client", "Security", "LogInspection", "WireProtocol", "RecordFormat", "Balancing",
            "Settings", "Primitives", "ZooKeeper", "SchemaClient", "S3",
        ],
        "simulate": [
            "Simulation", "Server", "LogCore", "Networking", "WireProtocol", "RecordFormat",
            "Security", "Primitives", "Schemas", "S3", "Gateway",
        ],
        "wiregen": [],
        "Benchmarks": [
            "Server", "Client", "LogCore", "Networking", "WireProtocol", "RecordFormat",
            "Primitives", "CPlatform", "CTLS", "EventsClient",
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
        let banned: Set = ["LogEngine", "LogCore", "Networking", "Peers", "Synchronization"]
        let machines = SourceTree.shipped.filter { $0.components.contains("Machine") }
        #expect(Set(machines.map(\.module)).isSuperset(of: ["Coordination", "Replication"]))
        let found = machines.filter { file in
            !banned.isDisjoint(with: file.code.compactMap(importedModule).map(folder(ofModule:)))
        }
        #expect(found.map(\.path) == [])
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
