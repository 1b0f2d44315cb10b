package import ApusMetadata
package import ApusPrimitives
package import ApusWireProtocol

/// The levels of features with which a new cluster begins (KIP-778, KIP-1022).
///
/// `--format` writes them into `bootstrap.checkpoint`, which has the form of a metadata snapshot; the first
/// controller that leads reads them from there. Kafka 4.4 writes them into the metadata log's snapshot at
/// offset 0 instead (KIP-1170).
package struct InitialFeatures: Sendable {
    package static let fileName = "bootstrap.checkpoint"

    package private(set) var metadataVersion = MetadataVersion.initial
    /// Beside that. Whatever is not named is off.
    package private(set) var others = SupportedFeatures.initialLevels
    /// The first users. Kafka's `--add-scram` leaves them in the file, too.
    package var credentials: [UserScramCredentialRecord] = []

    package init() {}

    /// What a node of ours can work with at the release's last `metadata.version`. Returns what is wrong
    /// with the release's name.
    package mutating func set(release: String) -> String? {
        guard let version = MetadataVersion(text: release), MetadataVersion.supported ~= version
        else {
            return "\(release): a release of Kafka from \(MetadataVersion.oldest) to "
                + "\(MetadataVersion.latest) is expected, such as 4.0"
        }
        metadataVersion = version
        others = SupportedFeatures.initialLevels(at: version)
        return nil
    }

    /// Takes a level for one feature. Returns what is wrong with it.
    package mutating func set(_ name: String, to level: Int16) -> String? {
        guard let range = SupportedFeatures.all.first(where: { $0.name == name }),
            name != "kraft.version"
        else { return "there is no feature \(name) that can be set" }
        guard range.minimum <= level, level <= range.maximum else {
            return "\(name) can be \(range.minimum) to \(range.maximum), not \(level)"
        }
        if name == MetadataVersion.featureName {
            metadataVersion = MetadataVersion(rawValue: level)
        } else {
            others.removeAll { $0.name == name }
            if level > 0 { others.append(.init(name: name, level: level)) }
            others.sort { $0.name < $1.name }
        }
        return nil
    }
}

// MARK: The file

extension InitialFeatures {
    /// What a log directory was formatted with; nil if it does not say.
    package init?(
        in directory: String, _ files: any FileSystem
    ) throws(SnapshotError) {
        var path = "\(directory)/\(Self.fileName)"
        let hasFile: Bool
        do throws(FileError) {
            hasFile = try files.attributes(path) != nil
        } catch {
            throw SnapshotError("\(error)")
        }
        let log = SnapshotFiles(directory: "\(directory)/\(MetadataLog.partition)", files: files)
        let snapshot: MetadataSnapshot
        if hasFile {
            snapshot = try log.load(.founding, from: path, clusterID: "")
        } else {
            // `MetadataLog.survey` stops the start if this snapshot is damaged and still needed.
            guard let founding = try? log.loadFounding(clusterID: ""),
                founding.image.features[MetadataVersion.featureName] != nil
            else { return nil }
            snapshot = founding
            path = "\(log.directory)/\(SnapshotID.founding.fileName)"
        }
        others = []
        credentials = snapshot.image.scramCredentials
        for name in snapshot.image.features.keys {
            if let problem = set(name, to: snapshot.image.features[name] ?? 0) {
                throw SnapshotError("\(path): \(problem)")
            }
        }
    }

    /// Has the file on disk when it returns.
    package func write(to directory: String, _ world: World) throws {
        let levels = [
            FeatureLevel(
                name: MetadataVersion.featureName, level: metadataVersion.rawValue)
        ]
        let records = (levels + others).map { MetadataRecord.featureLevel(.init($0)) }
        let image = try MetadataImage(clusterID: "").applying(records, at: .zero, epoch: .zero)
        let snapshot = MetadataSnapshot(
            .founding, of: image, lastAppended: world.clock.wall(),
            quorum: (kraftVersion: 0, voters: VoterSet([])))
        var content: [UInt8] = []
        snapshot.encode { content += $0.array }
        try world.files.replaceDurably(
            "\(directory)/\(Self.fileName)", with: Bytes(content), directory: directory)
    }
}
