package import ApusPrimitives

/// The broker incarnations whose writes are all still in a log directory.
///
/// These are the ones that stopped cleanly, and those whose process died while the machine kept
/// running, because the page cache then holds their writes. Such a broker comes back with every record
/// that it acknowledged, and may lead (KIP-966).
///
/// An incarnation is recorded before it registers. The file is not synced, because it is ignored after
/// the machine has restarted.
package struct IntactIncarnations: Sendable {
    package static let fileName = "apus-lives"
    /// Incarnations that die before they register would otherwise accumulate.
    private static let limit = 16

    /// The broker epoch at the last clean shutdown.
    private var epoch: BrokerEpoch
    private var incarnations: [UUID128]

    /// For a directory that has lost records.
    static let none = IntactIncarnations(epoch: .none, incarnations: [])

    package func contains(_ epoch: BrokerEpoch, _ incarnation: UUID128) -> Bool {
        epoch != .none && epoch == self.epoch || incarnations.contains(incarnation)
    }

    /// - Parameter epoch: the broker epoch in the clean-shutdown marker; `.none` without a marker.
    static func read(
        in directory: String, after epoch: BrokerEpoch, _ files: any FileSystem
    ) -> IntactIncarnations {
        var intactIncarnations = IntactIncarnations(epoch: epoch, incarnations: [])
        guard let machine = files.machineLife,
            let text = try? files.readAll(directory + "/" + fileName, limit: 4096).text
        else { return intactIncarnations }
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count >= 2, words[0] == machine, let last = Int64(words[1]) else {
            return intactIncarnations
        }
        if epoch == .none { intactIncarnations.epoch = BrokerEpoch(last) }
        intactIncarnations.incarnations = words.dropFirst(2).compactMap { UUID128($0) }
        return intactIncarnations
    }

    /// Records a new incarnation. If the write fails, the next start treats it as one that lost
    /// records.
    func adding(_ incarnation: UUID128, in directory: String, _ files: any FileSystem) {
        guard let machine = files.machineLife else { return }
        let all = (incarnations + [incarnation]).suffix(Self.limit)
        let words = [machine, "\(epoch)"] + all.map(\.description)
        let (path, temporary) = (directory + "/" + Self.fileName, directory + "/apus-lives.tmp")
        do throws(FileError) {
            try files.open(temporary, .replace).write(
                Bytes(words.joined(separator: "\n") + "\n"), at: 0)
            try files.rename(temporary, to: path)
        } catch {
            return
        }
    }
}
