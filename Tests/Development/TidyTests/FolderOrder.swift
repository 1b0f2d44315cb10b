/// The order of a module's folders, as the table in its README declares it.
///
/// The first cell of a row names folders as `Name/`, lowest first. A nested folder is part of its parent unless
/// it is listed itself. The files at the module's top are above all folders.
struct FolderOrder {
    /// Lowest first, each with its trailing slash.
    let folders: [String]

    init(readme: String) {
        folders = readme.split(separator: "\n").filter { $0.hasPrefix("|") }.flatMap { row in
            row.dropFirst().prefix { $0 != "|" }.split(separator: "`")
                .filter { $0.hasSuffix("/") }.map(String.init)
        }
    }

    /// The place of a file's folder in the order; nil if it is not listed.
    private func level(of file: SourceFile) -> Int? {
        if file.inModule.count == 1 { return folders.count }
        let path = file.inModule.joined(separator: "/")
        return folders.indices.filter { path.hasPrefix(folders[$0]) }
            .max { folders[$0].count < folders[$1].count }
    }

    /// One message for each file in a folder that is not listed.
    func unlisted(in files: [SourceFile]) -> [String] {
        files.filter { level(of: $0) == nil }.map {
            "\($0.path): the README's table does not list this folder"
        }
    }

    /// One message for each use of a type that a higher folder declares.
    func upwardUses(in files: [SourceFile]) -> [String] {
        var levels: [String: Int] = [:]
        for file in files {
            let level = level(of: file)
            for name in file.code.compactMap(declaredType) { levels[String(name)] = level }
        }
        var found: [String] = []
        // The comments of generated files are not blanked out, so their words would count as uses.
        for file in files where !file.isGenerated {
            guard let own = level(of: file) else { continue }
            for (index, line) in file.code.enumerated() {
                for name in typeNames(in: line) where levels[name] ?? 0 > own {
                    // A file's own nested or private type hides one of the same name.
                    let forms = ["struct", "class", "enum", "typealias"].map { "\($0) \(name)" }
                    let isOwn = file.code.contains { line in
                        forms.contains { contains($0, in: line) }
                    }
                    if isOwn { continue }
                    found.append(file.at(index, "\(name) is in a higher folder"))
                }
            }
        }
        return found
    }
}

extension SourceFile {
    /// The folders below the module's own, and the file's name.
    var inModule: ArraySlice<String> { components.dropFirst(components[0] == "Sources" ? 2 : 1) }
}

/// The name of the type that a line declares at the top of a file, unless it is private.
func declaredType(_ line: String) -> Substring? {
    if line.isEmpty || line.hasPrefix(" ") { return nil }
    let modifiers: Set<Substring> = ["public", "package", "final", "indirect"]
    let words = line.split { !$0.isLetter && !$0.isNumber && $0 != "@" }
        .drop { modifiers.contains($0) || $0.hasPrefix("@") }
    let kinds: Set<Substring> = ["struct", "class", "actor", "enum", "protocol", "typealias"]
    return words.first.map(kinds.contains) == true ? words.dropFirst().first : nil
}

/// The capitalised words of a line, except those that follow a dot.
private func typeNames(in line: String) -> [String] {
    // A plain loop over bytes, because this reads every line and is not optimised.
    let bytes = Array(line.utf8)
    var (names, end) = ([String](), 0)
    while end < bytes.count {
        let start = end
        while end < bytes.count, isWordByte(bytes[end]) { end += 1 }
        let isCapital = bytes[start] >= UInt8(ascii: "A") && bytes[start] <= UInt8(ascii: "Z")
        if isCapital, start == 0 || bytes[start - 1] != UInt8(ascii: ".") {
            names.append(String(decoding: bytes[start..<end], as: UTF8.self))
        }
        end += 1
    }
    return names
}
