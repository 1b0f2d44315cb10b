import Foundation

/// The modules below `Sources`, as the list `sources` in `Package.swift` declares them.
struct ModuleGraph {
    struct Module {
        /// The name by which it is imported.
        let target: String
        /// Below `Sources`, such as "Storage/Archive" or "LogCore".
        let folder: String
        let imports: Set<String>
        /// Whether it is an executable that ships. These also link `COldGlibc`.
        let isProgram: Bool

        var name: String { folder.components(separatedBy: "/").last ?? folder }
        /// The folder at the top of `Sources`.
        var group: String { folder.components(separatedBy: "/")[0] }
    }

    /// Lowest first.
    let modules: [Module]

    static let declared = ModuleGraph(manifest: SourceTree.text("Package.swift") ?? "")

    init(manifest: String) {
        let list = manifest.components(separatedBy: "let sources: [Target] = [\n").last ?? ""
        let calls = list.components(separatedBy: "\n]\n")[0]
            .matches(of: /(\w+)\(\s*"(\w+)",\s*"([^"]+)"(?:,\s*\[([^\]]*)\])?/)
        modules = calls.map { call in
            let names = (call.4 ?? "").split { !$0.isLetter && !$0.isNumber }
            return Module(
                target: String(call.2), folder: String(call.3),
                imports: Set(names.map { folder(ofModule: String($0)) }),
                isProgram: call.1 == "program")
        }
    }

    subscript(name: String) -> Module? { modules.first { $0.name == name } }

    /// Whether this folder at the top of `Sources` holds several modules.
    func isGroup(_ folder: String) -> Bool {
        modules.contains { $0.group == folder && $0.folder != folder }
    }

    /// The modules that are compiled for a program that imports this one.
    func reach(of name: String) -> Set<String> {
        var reached: Set = [name]
        for module in modules.reversed() where reached.contains(module.name) {
            reached.formUnion(module.imports)
        }
        return reached
    }

    /// One message for each module that stands before one of its imports, or apart from its group.
    var disorder: [String] {
        modules.indices.flatMap { index in
            let (module, below) = (modules[index], modules[..<index])
            let above = module.imports.subtracting(below.map(\.name)).sorted()
            let isApart =
                below.last?.group != module.group && below.contains { $0.group == module.group }
            return above.map { "\(module.name) imports \($0), which does not stand before it" }
                + (isApart ? ["\(module.name) stands apart from the rest of \(module.group)"] : [])
        }
    }
}

/// The folder of a module: the names of all but LogCore have an "Apus" that their folders lack.
func folder(ofModule name: String) -> String {
    if name.hasPrefix("CApus") { return "C" + name.dropFirst(5) }
    return name.hasPrefix("Apus") ? String(name.dropFirst(4)) : name
}
