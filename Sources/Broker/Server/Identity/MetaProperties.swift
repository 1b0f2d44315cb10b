internal import ApusCoordination
package import ApusPrimitives
internal import ApusSettings

/// Why a log directory cannot be used by this node.
package enum MetaPropertiesError: Error, Sendable, CustomStringConvertible {
    case file(FileError)
    case unknownVersion(path: String, version: String)
    case otherNode(path: String, found: BrokerID, expected: BrokerID)
    case otherCluster(path: String, found: String, expected: String)
    /// The file is damaged, and nothing else tells the cluster's id.
    case clusterLost(path: String, reason: String, node: BrokerID)
    /// The directory for the metadata log is new, while another belongs to a cluster already.
    case metadataMissing(path: String, claimed: String)
    /// Two directories have one id.
    case sameDirectory(path: String, other: String, id: UUID128)

    package var description: String {
        switch self {
        case .file(let error): "\(error)"
        case .unknownVersion(let path, "detached"):
            "\(path) says that LogStore.detach has taken this directory out of its cluster, which it "
                + "must not rejoin. To hand it to a new single broker, remove this file and "
                + "__cluster_metadata-0"
        case .unknownVersion(let path, "0"):
            "\(path) belongs to a Kafka broker that uses ZooKeeper, whose data Apus cannot take over, and "
                + "nothing was changed there. To keep the data, migrate that cluster to KRaft with Kafka "
                + "3.9, then follow docs/operating/migration.md. For a new cluster, use empty log directories"
        case .unknownVersion(let path, let version):
            "\(path) is of version \(version), 1 expected: a later release wrote it"
        case .otherNode(let path, let found, let expected):
            "\(path) belongs to node \(found), this is node \(expected) (node.id)"
        case .otherCluster(let path, let found, let expected):
            "\(path) belongs to cluster \(found), but the other log directories or "
                + "--format name cluster \(expected)"
        case .clusterLost(let path, let reason, let node):
            "\(path) is damaged (\(reason)), and nothing else tells the cluster's id: restore the "
                + "file, or write the lines version=1, node.id=\(node) and cluster.id=… into it, with "
                + "the id that clients and backups know, or any 22 letters and digits"
        case .metadataMissing(let path, let claimed):
            "\(path) is to hold the cluster's metadata log and is new, while \(claimed) belongs to a "
                + "cluster already: mount the directory that the log is in, or name it in log.dirs; to "
                + "begin a new cluster instead, remove \(claimed)/\(MetaProperties.fileName)"
        case .sameDirectory(let path, let other, let id):
            "\(path) and \(other) have the same directory.id=\(id). If both are one directory under "
                + "two names, or one is a copy of the other, take one out of log.dirs; if only the file "
                + "was copied, remove the line directory.id from one, which then gets a new id"
        }
    }
}

/// `meta.properties`, version 1: whose a log directory is (KIP-631, KIP-858).
package struct MetaProperties: Sendable, Equatable {
    package static let fileName = metaPropertiesFileName
    private static let sizeLimit = 64 << 10

    /// Empty in a directory that belongs to no cluster yet.
    package var clusterID: String
    package var nodeID: BrokerID
    package var directoryID: UUID128

    package init(clusterID: String, nodeID: BrokerID, directoryID: UUID128) {
        self.clusterID = clusterID
        self.nodeID = nodeID
        self.directoryID = directoryID
    }

    var text: String {
        """
        #\(clusterID.isEmpty ? "" : "\ncluster.id=" + ClusterID.escaped(clusterID))
        directory.id=\(directoryID)
        node.id=\(nodeID)
        version=1

        """
    }

    /// What stands in a directory.
    package enum Found {
        case nothing
        case damaged(reason: String)
        /// An id, which the directory keeps when its node has found a cluster.
        case unclaimed(MetaProperties)
        case valid(MetaProperties)
        /// Nobody can tell, for the directory cannot be read.
        case unreadable(FileError)
    }

    package static func read(
        in directory: String, files: any FileSystem
    ) throws(MetaPropertiesError) -> Found {
        let path = "\(directory)/\(fileName)"
        let content: Bytes
        do throws(FileError) {
            guard try files.attributes(path) != nil else { return .nothing }
            content = try files.readAll(path, limit: sizeLimit)
        } catch {
            return .unreadable(error)
        }
        // A file with a NUL is not typed text, but its other lines may be sound.
        let typed = TypedText(properties: content)
        guard let text = typed?.string ?? content.text else {
            return .damaged(reason: "it is not UTF-8")
        }
        var values: [String: String] = [:]
        for property in PropertiesFile.parse(text, name: path).properties {
            // Outside a comment, a byte that is not UTF-8 is damage rather than Latin-1.
            if content.text == nil,
                (property.key + property.value).utf8.contains(where: { $0 >= 0x80 })
            {
                return .damaged(reason: "it is not UTF-8")
            }
            values[property.key] = property.value
        }
        if let version = values["version"], version != "1" {
            throw .unknownVersion(path: path, version: version)
        }
        return parse(values)
    }

    private static func parse(_ values: [String: String]) -> Found {
        guard values["version"] != nil else { return .damaged(reason: "version is missing") }
        let cluster = values["cluster.id"]
        if cluster?.isEmpty ?? (values["directory.id"] == nil) {
            return .damaged(reason: "cluster.id is missing")
        }
        guard let node = values["node.id"].flatMap(Int32.init), node >= 0 else {
            return .damaged(reason: "node.id is missing or not a number")
        }
        // Directories written before KIP-858 have none; they get one when they are next written.
        guard let directory = values["directory.id"].map({ UUID128($0) }) ?? .zero else {
            return .damaged(reason: "directory.id is not a valid id")
        }
        let meta = MetaProperties(
            clusterID: cluster ?? "", nodeID: BrokerID(node), directoryID: directory)
        return cluster == nil ? .unclaimed(meta) : .valid(meta)
    }

    /// On disk when this returns.
    package func write(to directory: String, _ files: any FileSystem) throws(FileError) {
        try files.replaceDurably(
            "\(directory)/\(Self.fileName)", with: Bytes(text), directory: directory)
    }
}

// MARK: All directories of a node

extension MetaProperties {
    /// Refuses directories of another node, of more than one cluster, and two of one id. Changes
    /// nothing, so it may be asked before they are locked.
    package static func check(
        _ directories: [String], node: BrokerID, world: World
    ) throws(MetaPropertiesError) {
        _ = try readAll(directories, node: node, world: world)
    }

    /// What is known of directories that this node has claimed.
    struct Claim {
        let clusterID: String
        /// In the order of the directories. One whose file cannot be read or written fails alone.
        var directoryIDs: [Result<UUID128, FileError>]
        /// Paths of those that nobody had claimed before.
        var newDirectories: [String] = []
    }

    /// Makes the files that are missing or damaged, all of one cluster and of this node. They are on
    /// disk when this returns.
    ///
    /// A file that is recreated gives its directory a new id, unless the metadata log is in there and
    /// remembers the old one. Nothing is lost by that: the replicas that are found in the directory are
    /// assigned to the new id.
    ///
    /// - Parameter founding: where a cluster's metadata log is to be made, as there is none yet. This
    ///   directory is claimed first: then one that is new beside others of a cluster shows that the
    ///   metadata is missing, and not that the first start was cut short.
    /// - Parameter cluster: that which the node has found; nil where the directories say it.
    /// - Precondition: the caller holds the locks of the directories.
    static func claim(
        _ directories: [String], founding: String?, cluster: String?, node: BrokerID, world: World
    ) throws(MetaPropertiesError) -> Claim {
        let found = try readAll(directories, node: node, world: world)
        let home = directories.firstIndex { $0 == founding }
        if let home, case .nothing = found[home],
            let claimed = found.firstIndex(where: { if case .valid = $0 { true } else { false } })
        {
            throw .metadataMissing(path: directories[home], claimed: directories[claimed])
        }
        let clusterID =
            if let cluster {
                cluster
            } else {
                try clusterID(
                    directories, found, isNew: founding != nil, node: node, world: world)
            }
        let fresh = MetaProperties(clusterID: clusterID, nodeID: node, directoryID: .zero)
        var claim = Claim(
            clusterID: clusterID,
            directoryIDs: Array(repeating: .success(.zero), count: directories.count))
        for index in directories.indices.sorted(by: { $0 == home && $1 != home }) {
            let directory = directories[index]
            let id = Result { () throws(FileError) in
                try fresh.complete(found[index], in: directory, world)
            }
            claim.directoryIDs[index] = id
            switch (id, found[index]) {
            case (.failure(let error), _) where home != nil: throw .file(error)
            case (.success, .nothing): claim.newDirectories.append(directory)
            default: break
            }
        }
        return claim
    }

    /// Writes the directory's file where there is none, or no sound one, or one without an id. Returns
    /// the directory's id.
    ///
    /// `self` is what a file has that is recreated, but for the id.
    private func complete(
        _ found: Found, in directory: String, _ world: World
    ) throws(FileError) -> UUID128 {
        let path = "\(directory)/\(Self.fileName)"
        var meta = self
        switch found {
        case .valid(let valid) where valid.directoryID != .zero: return valid.directoryID
        case .valid(let valid): meta = valid
        case .unclaimed(let unclaimed): meta.directoryID = unclaimed.directoryID
        case .damaged(let reason):
            world.log(
                .warn, "\(path) is damaged: \(reason). It is recreated for cluster \(clusterID)")
        case .nothing: break
        case .unreadable(let error): throw error
        }
        if meta.directoryID == .zero {
            meta.directoryID =
                MetadataLog.directoryID(besideLogIn: directory, of: nodeID, world.files)
                ?? .random(world.random)
        }
        try meta.write(to: directory, world.files)
        return meta.directoryID
    }

    /// The cluster of the directories: as one of them says, else as the election's file beside the
    /// metadata log does; a new one where there is neither.
    private static func clusterID(
        _ directories: [String], _ found: [Found], isNew: Bool, node: BrokerID, world: World
    ) throws(MetaPropertiesError) -> String {
        for case .valid(let meta) in found { return meta.clusterID }
        for directory in directories {
            if let id = MetadataLog.clusterID(besideLogIn: directory, world.files) { return id }
        }
        for (directory, existing) in zip(directories, found) {
            if case .damaged(let reason) = existing {
                throw .clusterLost(path: "\(directory)/\(fileName)", reason: reason, node: node)
            }
        }
        guard isNew else {
            throw .clusterLost(
                path: "\(directories[0])/\(fileName)", reason: "it is missing", node: node)
        }
        return UUID128.random(world.random).description
    }

    private static func readAll(
        _ directories: [String], node: BrokerID, world: World
    ) throws(MetaPropertiesError) -> [Found] {
        var cluster: String?
        var paths: [UUID128: String] = [:]
        var found: [Found] = []
        for directory in directories {
            let existing = try read(in: directory, files: world.files)
            found.append(existing)
            let meta: MetaProperties
            switch existing {
            case .valid(let known), .unclaimed(let known): meta = known
            default: continue
            }
            let path = "\(directory)/\(fileName)"
            guard meta.nodeID == node else {
                throw .otherNode(path: path, found: meta.nodeID, expected: node)
            }
            if !meta.clusterID.isEmpty {
                let expected = cluster ?? meta.clusterID
                guard meta.clusterID.exact == expected.exact else {
                    throw .otherCluster(path: path, found: meta.clusterID, expected: expected)
                }
                cluster = expected
            }
            if meta.directoryID == .zero { continue }
            if let other = paths.updateValue(path, forKey: meta.directoryID) {
                throw .sameDirectory(path: other, other: path, id: meta.directoryID)
            }
        }
        return found
    }
}
