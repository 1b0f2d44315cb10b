internal import ApusCoordination
internal import ApusLogEngine
internal import ApusPrimitives
internal import ApusReplication

/// Which log directories this broker had at its last start, by id, in a file beside the metadata log.
///
/// Below metadata.version 3.7-IV2 the metadata does not say it, and a missing directory's partitions
/// would begin empty. The file is where it is needed: a broker does not start without the metadata log.
/// Kafka passes it over.
extension Storage {
    private static var rememberedName: String { "apus-log-directories" }
    private static var rememberedLimit: Int { 64 << 10 }

    private var rememberedHome: String? {
        directories.first { $0.log(MetadataLog.partition) != nil }
            .map { "\($0.path)/\(MetadataLog.partition)" }
    }

    /// Empty where nothing was remembered, or the file cannot be read.
    var rememberedDirectories: Set<UUID128> {
        guard let home = rememberedHome else { return [] }
        let path = "\(home)/\(Self.rememberedName)"
        do throws(FileError) {
            guard try world.files.attributes(path) != nil else { return [] }
            let text = try world.files.readAll(path, limit: Self.rememberedLimit).text ?? "?"
            let lines = text.split(separator: "\n")
            let ids = lines.compactMap { UUID128($0) }
            if ids.count == lines.count { return Set(ids) }
            world.log(
                .warn, "\(path) is damaged: missing log directories cannot be detected")
        } catch {
            world.log(.warn, "\(error): missing log directories cannot be detected")
        }
        return []
    }

    /// On disk when this returns.
    func remember(_ ids: Set<UUID128>) throws(StartError) {
        let remembered = rememberedDirectories
        guard let home = rememberedHome, ids != remembered, ids.count > 1 || !remembered.isEmpty
        else { return }
        do throws(FileError) {
            try world.files.replaceDurably(
                "\(home)/\(Self.rememberedName)",
                with: Bytes(ids.sorted().map { "\($0)\n" }.joined()), directory: home)
        } catch {
            throw StartError(LogError.io(error))
        }
    }
}
