import Testing

@Suite("A module's folders have an order")
struct FolderTests {
    /// By module, lowest first.
    private static let orders = [
        "Requests": [
            "Authorization", "Meters", "Runtime", "Shards", "Coordinators", "Fetch", "Produce",
            "Shares", "Handlers", "Security", "Routes",
        ],
        "LogEngine": [
            "Basics", "Formats", "Disk", "Commit", "Producers", "Segment", "Compaction", "Contents",
            "Recovery", "Log", "Cleaner", "Directory",
        ],
        "Events": ["Values", "Backend", "Log", "State", "Work", "Jobs"],
        "Archive": ["Formats", "Reading", "Uploading", "Verifying"],
        "LogInspection": ["Files", "Verify"],
        "LogCore": [
            "Records", "Catalog", "Logs", "KeyIndex", "Partitions", "Topics", "Reading", "Cursors",
            "Transactions", "Backup", "Archiving", "Adoption", "Store", "ReadOnly",
        ],
        "Client": [
            "Values", "Waiting", "Connections", "Cluster", "Admin", "Producing", "Assignors",
            "ConsumerValues", "Fetching", "Groups", "Consuming", "API", "Transactions",
            "Processing",
            "Sharing",
        ],
    ]

    /// The folder of each type that the files declare at their top level, unless it is private.
    private static func homes(_ files: [SourceFile]) -> [Substring: String] {
        var homes: [Substring: String] = [:]
        for file in files {
            for name in file.code.compactMap(declaredType) { homes[name] = file.components[2] }
        }
        return homes
    }

    private static func upwardUses(in files: [SourceFile], order: [String]) -> [String] {
        let levels = homes(files).mapValues { order.firstIndex(of: $0) ?? 0 }
        var found: [String] = []
        for file in files {
            let own = order.firstIndex(of: file.components[2]) ?? 0
            for (index, line) in file.code.enumerated() {
                let names = line.split { !$0.isLetter && !$0.isNumber && $0 != "." }
                    .compactMap { $0.first == "." ? nil : $0.split(separator: ".").first }
                for name in names where levels[name] ?? 0 > own {
                    found.append(file.at(index, "\(name) is in a higher folder"))
                }
            }
        }
        return found
    }

    /// Members that other files can see, in an extension outside its type's folder.
    private static func strayMembers(in files: [SourceFile], of homes: [Substring: String])
        -> [String]
    {
        let kinds: Set<Substring> = ["func", "var", "let", "init", "subscript", "struct", "enum"]
        var found: [String] = []
        for file in files {
            var home: String?
            for (index, line) in file.code.enumerated() {
                let words = line.split { !$0.isLetter && !$0.isNumber }
                if words.first == "extension" { home = homes[words[1]] }
                if line == "}" { home = nil }
                guard let home, home != file.components[2],
                    line.prefix(while: \.isWhitespace).count == 4,
                    words.contains(where: kinds.contains), !words[0].hasSuffix("private")
                else { continue }
                found.append(file.at(index, "this belongs in \(home), with its type"))
            }
        }
        return found
    }

    @Test("each folder uses only those below it", arguments: orders.keys.sorted())
    func order(module: String) throws {
        let order = try #require(Self.orders[module])
        let files = SourceTree.shipped.filter { $0.module == module }
        #expect(Set(files.map { $0.components[2] }) == Set(order))
        let found = Self.upwardUses(in: files, order: order)
        #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))")
    }

    @Test("each type of the log lives in one folder")
    func types() {
        let files = SourceTree.shipped.filter { $0.module.hasPrefix("Log") }
        let found = Self.strayMembers(in: files, of: Self.homes(files))
        #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))")
    }

    @Test("the checks find what they look for")
    func checks() {
        let files = [
            SourceFile(path: "Sources/M/Low/A.swift", text: "public struct A {\n    let b: B\n}"),
            SourceFile(
                path: "Sources/M/High/B.swift",
                text:
                    "final class B {}\nextension A {\n    func f() {}\n    fileprivate func g() {}\n}"
            ),
        ]
        #expect(
            Self.upwardUses(in: files, order: ["Low", "High"])
                == ["Sources/M/Low/A.swift:2: B is in a higher folder"])
        #expect(
            Self.strayMembers(in: files, of: Self.homes(files))
                == ["Sources/M/High/B.swift:3: this belongs in Low, with its type"])
    }
}

/// The name of the type that a line declares at the top of a file, unless it is private.
private func declaredType(_ line: String) -> Substring? {
    if line.hasPrefix(" ") { return nil }
    let words = line.split { !$0.isLetter && !$0.isNumber }
        .drop { $0 == "public" || $0 == "package" || $0 == "final" }
    let kinds: Set<Substring> = ["struct", "class", "actor", "enum", "protocol", "typealias"]
    return words.first.map(kinds.contains) == true ? words.dropFirst().first : nil
}
