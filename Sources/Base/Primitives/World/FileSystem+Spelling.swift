extension FileSystem {
    /// The entry of `directory` that the volume takes for `name`, although it is spelt differently. A Mac's volume
    /// usually ignores both case and Unicode normal forms.
    ///
    /// It lists the directory only if `name` exists, and either exists in another case too or is not ASCII.
    package func otherSpelling(of name: String, in directory: String) throws(FileError) -> String? {
        if name.utf8.allSatisfy({ $0 < 0x80 }) {
            let lower = name.lowercased()
            let changed = name == lower ? name.uppercased() : lower
            guard changed != name, (try? attributes(directory + "/" + changed)) != nil else {
                return nil
            }
        }
        guard try attributes(directory + "/" + name) != nil else { return nil }
        let names: [String]
        do throws(FileError) { names = try list(directory) } catch {
            if error.isMissing { return nil }
            throw error
        }
        if names.contains(where: { $0.exact == name.exact }) { return nil }
        // `==` ignores normal forms. Upper case comes first, because "σ" and "ς" have the same one.
        let folded = name.uppercased().lowercased()
        return names.first { $0.uppercased().lowercased() == folded }
    }
}
