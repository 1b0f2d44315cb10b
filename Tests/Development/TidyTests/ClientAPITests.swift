import Testing

@Suite("The client's public API keeps its rules")
struct ClientAPITests {
    private let client = SourceTree.shipped.filter {
        ["Client", "Codecs", "JSON", "SchemaClient"].contains($0.module)
            || $0.module.hasPrefix("Events")
    }

    /// The names of the public types that are not nested in another.
    private func typeNames(in files: [SourceFile]) -> Set<String> {
        let kinds: Set<Substring> = ["struct", "class", "enum", "actor", "protocol", "typealias"]
        let names = files.flatMap(\.code).filter { !$0.hasPrefix(" ") }.compactMap { line in
            let words = line.split(separator: " ").drop { $0 != "public" }
            return words.drop { !kinds.contains($0) }.dropFirst().first?.prefix(while: \.isLetter)
        }
        return Set(names.map(String.init))
    }

    @Test("a program can import it beside LogCore and the server")
    func names() {
        let others = SourceTree.shipped.filter { ["LogCore", "Server"].contains($0.module) }
        let (ours, theirs) = (typeNames(in: client), typeNames(in: others))
        #expect(ours.isSuperset(of: ["Kafka", "RecordCodec"]) && theirs.contains("LogStore"))
        #expect(ours.intersection(theirs) == [])
    }

    @Test("each public declaration has a doc comment, and none is an enum, which could not grow")
    func declarations() {
        for file in client {
            for (index, line) in file.code.enumerated()
            where contains("public", in: line) && !contains("import", in: line) {
                let above = file.lines[..<index].lazy.map { $0.drop { $0 == " " } }
                let isDocumented = above.last { !$0.hasPrefix("@") }?.hasPrefix("///") == true
                #expect(isDocumented, "\(file.at(index, "no doc comment"))")
                #expect(!contains("enum", in: line), "\(file.at(index, "use a struct"))")
            }
        }
    }
}
