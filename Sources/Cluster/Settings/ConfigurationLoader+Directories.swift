internal import ApusPrimitives

extension ConfigurationValues {
    /// As `log.dirs` names them, or else `log.dir`.
    package var partitionDirectories: [String] {
        let several = list("log.dirs")
        let others = isLogDirOnePath ? [string("log.dir")] : list("log.dir")
        return (several.isEmpty ? others : several).map(ConfigurationText.directory)
    }

    /// `partitionDirectories`, and after them the metadata log's if that is not one of them.
    package var logDirectories: [String] {
        let paths = partitionDirectories
        guard let metadata = metadataLogDirectory, !paths.contains(metadata) else { return paths }
        return paths + [metadata]
    }

    /// Spelt as in `partitionDirectories` if it is one of them; nil where none is set.
    package var metadataLogDirectory: String? {
        guard let path = optionalText("metadata.log.dir") else { return nil }
        return partitionDirectories.first { steps(of: $0) == steps(of: path) }
            ?? ConfigurationText.directory(path)
    }
}

/// The names on the way to a directory, which begin with "/" if its path is absolute.
private func steps(of path: String) -> [Substring] {
    (path.hasPrefix("/") ? ["/"] : []) + path.split(separator: "/").filter { $0 != "." }
}

extension BrokerConfiguration {
    /// Those of `logDirectories` that hold partitions: all but one that is the metadata log's alone.
    package var partitionDirectories: [String] { layers.values.partitionDirectories }
}

extension ConfigurationLoader {
    /// Whether `log.dir=a,b` still means the one directory `a,b`, because a release that did not read the
    /// setting as a list has left its data there.
    mutating func findsDataInWholeLogDir(_ files: any FileSystem) -> Bool {
        let (key, whole) = ("log.dir", values.string("log.dir"))
        guard values.list("log.dirs").isEmpty, whole.contains(",") else { return false }
        func isUsed(_ path: String) -> Bool {
            // A directory that cannot be read may hold data.
            do {
                return try files.attributes(path)?.kind == .directory
                    && files.attributes("\(path)/\(metaPropertiesFileName)") != nil
            } catch { return true }
        }
        guard isUsed(whole) else { return false }
        let paths = values.list(key).filter { !$0.isEmpty }
        if let other = paths.first(where: isUsed) {
            refuse(
                key,
                because: "log.dir=\(whole) is a list, but both \(other) and the directory "
                    + "\"\(whole)\" hold a node's data: move one of them away")
        }
        warn(
            key,
            "log.dir=\(whole) is a list, but this node's data is in one directory called "
                + "\"\(whole)\", which stays in use. To use the list, stop the node and make that "
                + "directory the first of the list")
        return true
    }

    mutating func checkDirectories() {
        let (directories, metadata) = (values.partitionDirectories, values.metadataLogDirectory)
        let key = values.list("log.dirs").isEmpty ? "log.dir" : "log.dirs"
        if directories.isEmpty {
            refuse(key, because: "neither log.dirs nor log.dir names a directory")
        } else if directories.contains(where: \.isEmpty) {
            refuse(key, because: "\(key) has an empty entry")
        } else if Set(directories).count < directories.count {
            refuse(key, because: "\(key) names a directory twice")
        }
        guard let metadata, !directories.contains(metadata) else { return }
        for (outer, inner) in directories.flatMap({ [($0, metadata), (metadata, $0)] }) {
            let (above, below) = (steps(of: outer), steps(of: inner))
            guard below.starts(with: above), let name = below.dropFirst(above.count).first,
                let dash = name.lastIndex(of: "-"), Int32(name[dash...].dropFirst()) != nil
            else { continue }
            refuse(
                "metadata.log.dir", key,
                because: "\(inner) lies inside \(outer), where \(name) would be taken for a "
                    + "partition: choose another name or place")
        }
    }
}

/// The file that says which cluster and node a log directory belongs to.
package let metaPropertiesFileName = "meta.properties"
