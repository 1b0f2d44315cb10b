package import ApusPrimitives

/// Which lives of a broker left a log directory with all that they had written there.
///
/// Those are the ones that stopped cleanly, and those whose process died while its machine went on: what
/// was written is in the machine's memory, synced or not. Such a broker comes back with every record that it
/// ever acknowledged, and may lead (KIP-966).
///
/// A life is noted before it can be registered, so that no end comes too early to be known. The file is not
/// synced: after the machine's next start nobody believes it.
package struct UnbrokenLives: Sendable {
    static let fileName = "apus-lives"
    /// Lives that ended before they were registered add up.
    private static let limit = 16

    /// The life that stopped cleanly last.
    private var epoch: BrokerEpoch
    private var incarnations: [UUID128]

    /// After a loss: none.
    static let none = UnbrokenLives(epoch: .none, incarnations: [])

    package func contains(_ epoch: BrokerEpoch, _ incarnation: UUID128) -> Bool {
        epoch != .none && epoch == self.epoch || incarnations.contains(incarnation)
    }

    /// - Parameter epoch: of the life that has just stopped cleanly; none after another end.
    static func read(
        in directory: String, after epoch: BrokerEpoch, _ files: any FileSystem
    ) -> UnbrokenLives {
        var lives = UnbrokenLives(epoch: epoch, incarnations: [])
        guard let machine = files.machineLife,
            let text = try? files.readAll(directory + "/" + fileName, limit: 4096).text
        else { return lives }
        let words = text.split(whereSeparator: \.isWhitespace)
        guard words.count >= 2, words[0] == machine, let last = Int64(words[1]) else {
            return lives
        }
        if epoch == .none { lives.epoch = BrokerEpoch(last) }
        lives.incarnations = words.dropFirst(2).compactMap { UUID128($0) }
        return lives
    }

    /// Notes one more, which begins. Where that fails it passes for one that lost something.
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
