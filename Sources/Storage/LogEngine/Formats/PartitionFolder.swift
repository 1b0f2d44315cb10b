package import ApusPrimitives

/// An entry of a log directory that is named like a partition's directory.
///
/// The name proves nothing, because a user's `invoices-2024` has it too. The files in it decide whether it is a
/// log, and removing a log removes no other files.
package struct PartitionFolder {
    package enum Contents {
        /// It has a file that only a log has.
        case log
        /// It is missing or empty. A user may have created it, or a creation that was interrupted.
        case nothing
        /// It is a file, or it has other files and none of a log.
        case foreign
    }

    /// The root of an ext4 volume has it, and a volume may be mounted for one partition.
    static let lostAndFound = "lost+found"

    package let path: String
    private let files: any FileSystem

    package init(_ path: String, _ files: any FileSystem) {
        self.path = path
        self.files = files
    }

    package init(_ name: String, in root: String, _ files: any FileSystem) {
        self.init(root + "/" + name, files)
    }

    private var name: String { String(path.split(separator: "/").last ?? "") }
    /// With its last slash.
    private var parent: Substring { path.dropLast(name.count) }

    /// One that this process may not look into is foreign, except in a broker's directory. There it throws,
    /// because the broker would otherwise begin that partition again, empty.
    package func contents() throws(FileError) -> Contents {
        do throws(FileError) {
            if try files.attributes(path + "/" + PartitionMetadata.fileName) != nil { return .log }
            guard let kind = try files.attributes(path)?.kind else { return .nothing }
            guard kind == .directory else { return .foreign }
            // No user chooses this name, and the quorum has its own rules for what the log lacks.
            if name == PartitionDirectoryName.metadataTopic + "-0" { return .log }
            let names = try files.list(path).filter { $0 != Self.lostAndFound }
            if case let proofs = names.filter(OwnFileName.provesLog), !proofs.isEmpty {
                return try areOfAnotherProgram(proofs) ? .foreign : .log
            }
            return names.allSatisfy(OwnFileName.isOfLog) ? .nothing : .foreign
        } catch {
            if error.isMissing { return .nothing }
            if error.isDenied, try files.attributes("\(parent)meta.properties") == nil {
                return .foreign
            }
            throw error
        }
    }

    /// Other programs number their files with 20 digits too. So outside a broker's directory, files of only one such kind
    /// prove a log only if they are empty, or if one is a segment that begins at its offset.
    private func areOfAnotherProgram(_ names: [String]) throws(FileError) -> Bool {
        guard case .live = PartitionDirectoryName(name),
            try files.attributes("\(parent)meta.properties") == nil
        else { return false }
        var kinds: [LogFileName.Kind] = []
        for name in names {
            guard case .live(let base, let kind) = LogFileName(name),
                kinds.allSatisfy({ $0 == kind })
            else { return false }
            let file = path + "/" + name
            guard let size = try files.attributes(file)?.size, size > 0 else { continue }
            kinds = [kind]
            guard kind == .log, size >= 8 else { continue }
            let first = try files.open(file, .read).read(count: 8, at: 0).load(
                at: 0, as: Int64.self)
            if first >= base.rawValue, first - base.rawValue <= Int32.max { return false }
        }
        return !kinds.isEmpty
    }

    /// Whether it is the log of the partition that it is named after.
    package func isLog() throws(FileError) -> Bool { try contents() == .log && !isAlias }

    /// Whether it is a symbolic link to a directory.
    package var isLink: Bool {
        guard let target else { return false }
        return target.lowercased() != name.lowercased()
            || RealPath.of(path + "/..") != RealPath.of("\(parent).")
    }

    /// Whether it is a symbolic link to another partition, such as `newest-1` to `orders-7`. A volume such as
    /// `/mnt/disk-2` is none, because it is not in a log directory.
    var isAlias: Bool {
        guard let target, case .live = PartitionDirectoryName(target) else { return false }
        return target.lowercased() != name.lowercased()
            && (try? files.attributes(path + "/../.lock")) != nil
    }

    /// The name of the directory that the path leads to.
    private var target: String? {
        RealPath.of(path)?.split(separator: "/").last.map { String($0) }
    }

    /// Removes the log's files, and then the directory unless it has others. Returns whether it is gone.
    @discardableResult
    package func remove() throws(FileError) -> Bool {
        try remove { (file) throws(FileError) in
            try files.remove(file)
            return true
        }
    }

    /// - Parameter removeFile: is called with each file's path, and returns whether to go on.
    func remove(with removeFile: (String) throws(FileError) -> Bool) throws(FileError) -> Bool {
        let names = try files.list(path)
        let own = names.filter(OwnFileName.isOfLog)
        for name in own {
            guard try removeFile(path + "/" + name) else { return false }
        }
        guard own.count == names.count else { return false }
        if isLink { try files.remove(path) } else { try files.removeDirectory(path) }
        return true
    }
}

extension FileError {
    /// These are EPERM and EACCES on Linux and on macOS.
    fileprivate var isDenied: Bool { code == 1 || code == 13 }
}
