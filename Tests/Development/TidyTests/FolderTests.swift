import Testing

@Suite("A module's folders have an order")
struct FolderTests {
    /// The modules that have Swift files in folders.
    private static let modules = Set(
        SourceTree.shipped.filter { $0.inModule.count > 1 }
            .map(\.module)
    ).sorted()

    /// The folder of each type that the files declare at their top level, unless it is private.
    private static func homes(_ files: [SourceFile]) -> [Substring: String] {
        var homes: [Substring: String] = [:]
        for file in files {
            for name in file.code.compactMap(declaredType) { homes[name] = file.components[2] }
        }
        return homes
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

    @Test("each folder uses only those that the README lists before it", arguments: modules)
    func order(module: String) throws {
        let path = ModuleGraph.declared[module].map { "Sources/" + $0.folder } ?? module
        let order = FolderOrder(readme: SourceTree.text(path + "/README.md") ?? "")
        let files = SourceTree.shipped.filter { $0.module == module }
        let found = order.unlisted(in: files) + order.upwardUses(in: files)
        #expect(found.isEmpty, "\n\(found.joined(separator: "\n"))")
        #expect(order.folders.filter { !SourceTree.exists("\(path)/\($0)") } == [])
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
            FolderOrder(readme: "| `Low/` | Below `Other/` |\n| `High/` | |").upwardUses(in: files)
                == ["Sources/M/Low/A.swift:2: B is in a higher folder"])
        #expect(
            Self.strayMembers(in: files, of: Self.homes(files))
                == ["Sources/M/High/B.swift:3: this belongs in Low, with its type"])
    }

    @Test("a folder that the README does not list is found")
    func unlisted() {
        let files = ["Top", "Low/A", "Low/Inner/B", "Other/C"].map {
            SourceFile(path: "Sources/M/\($0).swift", text: "")
        }
        #expect(
            FolderOrder(readme: "| `Low/` | `Other/` |\n`Other/`").unlisted(in: files)
                == ["Sources/M/Other/C.swift: the README's table does not list this folder"])
        #expect(FolderOrder(readme: "").unlisted(in: files).count == 3)
    }

    @Test("a nested folder can have its own place, and the files at the top are above all")
    func nested() {
        let files = [
            SourceFile(path: "Sources/M/Low/Inner/A.swift", text: "typealias A = (B, x.C)"),
            SourceFile(path: "Sources/M/Low/B.swift", text: "typealias B = (A, C)"),
            SourceFile(path: "Sources/M/Low/Own.swift", text: "private enum C {}\nlet c: C"),
            SourceFile(path: "Sources/M/C.swift", text: "@frozen indirect enum C { case b(B) }"),
        ]
        #expect(
            FolderOrder(readme: "| `Low/Inner/`, `Low/` | |").upwardUses(in: files) == [
                "Sources/M/Low/Inner/A.swift:1: B is in a higher folder",
                "Sources/M/Low/B.swift:1: C is in a higher folder",
            ])
    }
}
