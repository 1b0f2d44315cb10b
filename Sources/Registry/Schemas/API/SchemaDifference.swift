internal import ApusJSONText
internal import ApusPrimitives

extension ParsedSchema {
    /// Where this schema first differs from `other`, apart from what normalizing removes; nil if
    /// nowhere. For example: `at /fields/1/type: "long" instead of "int"`.
    package func firstDifference(from other: ParsedSchema) -> String? {
        guard type == other.type else { return "\(type.title) instead of \(other.type.title)" }
        let (ours, theirs) = (normalized, other.normalized)
        if ours.exact == theirs.exact {
            let isSame = source.references.sorted() == other.source.references.sorted()
            return isSame ? nil : "the references differ"
        }
        if let left = try? JSONValue(parsing: ours), let right = try? JSONValue(parsing: theirs),
            let difference = Self.firstDifference(left, right)
        {
            return difference
        }
        let (left, right) = (ours.split(separator: "\n"), theirs.split(separator: "\n"))
        let line = zip(left, right).prefix { $0.utf8.elementsEqual($1.utf8) }.count
        func quoted(_ lines: [Substring]) -> String {
            guard line < lines.count else { return "nothing" }
            return "'\(String(lines[line].drop { $0 == " " }).abridged)'"
        }
        return "\(quoted(left)) instead of \(quoted(right))"
    }

    private static func firstDifference(_ ours: JSONValue, _ theirs: JSONValue) -> String? {
        if ours == theirs { return nil }
        var (left, right, path): (JSONValue?, JSONValue?, String) = (ours, theirs, "")
        while true {
            if let first = left?.members, let second = right?.members,
                let name = (first.names + second.names).first(where: { first[$0] != second[$0] })
            {
                (left, right, path) = (first[name], second[name], "\(path)/\(name.abridged)")
            } else if let first = left?.elements, let second = right?.elements {
                let index = zip(first, second).prefix { $0 == $1 }.count
                (left, right) = (first.dropFirst(index).first, second.dropFirst(index).first)
                path += "/\(index)"
            } else {
                let texts = [left, right].map { $0?.compact.abridged ?? "nothing" }
                return "at \(path.isEmpty ? "/" : path): \(texts[0]) instead of \(texts[1])"
            }
        }
    }
}
