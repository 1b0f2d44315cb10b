internal import ApusLogEngine
package import ApusMetadata
internal import ApusNetworking
package import ApusPrimitives
internal import ApusWireProtocol

/// Snapshots of the metadata. On the quorum's loop.
extension QuorumDriver {
    /// The snapshot to be made of committed metadata; nil where there is one that has as much.
    package func snapshot(of replayed: ReplayedMetadata) -> MetadataSnapshot? {
        guard let id = machine.log.newSnapshot(endingAt: replayed.end) else { return nil }
        return MetadataSnapshot(
            id, of: replayed.image, lastAppended: replayed.extent.lastAppended,
            quorum: machine.log.voters.state(below: replayed.end))
    }

    /// A snapshot of this node's is on disk.
    func snapshotTaken(_ snapshot: StoredSnapshot) { step(.snapshotTaken(snapshot)) }

    /// Serves nothing more from before the snapshot: the caller removes it.
    func trimLog(to snapshot: SnapshotID) { step(.logTrimmed(to: snapshot)) }
}

// MARK: To other nodes

extension QuorumDriver {
    /// Answers with a piece of a snapshot. Its file is opened in the background, and may be gone by then.
    package func complete(
        _ answer: QuorumAnswer, with piece: SnapshotPiece,
        _ reply: @escaping @Sendable (QuorumReply) -> Void
    ) {
        guard case .stored(let wanted) = piece.content else {
            preconditionFailure("an answer with a piece from another node")
        }
        let start = machine.log.start.endOffset
        let refuse = { @Sendable (error: ErrorCode) in
            var answer = answer
            (answer.error, answer.result) = (error, .done)
            reply(QuorumReply(answer: answer, records: .bytes(.empty), logStart: start))
        }
        let isTaken = log.world.background.submit(to: .loading) { [log] in
            do throws(FileError) {
                let content = try log.snapshots.content(
                    of: piece.id, from: piece.position, maxBytes: min(Int(wanted), Self.answerBytes)
                )
                reply(QuorumReply(answer: answer, records: content, logStart: start))
            } catch {
                log.world.log(.warn, "a snapshot of the metadata for another node: \(error)")
                refuse(.snapshotNotFound)
            }
        }
        if !isTaken { refuse(.brokerNotAvailable) }
    }
}

// MARK: From the leader

extension QuorumDriver {
    /// Where a piece cannot be written, the snapshot turns out to be damaged when all of it is there.
    package func store(_ piece: Bytes, of snapshot: SnapshotID, at position: Int64) {
        inBackground { [log] in
            do throws(FileError) {
                try log.snapshots.store(piece, of: snapshot, at: position)
            } catch {
                log.world.log(.warn, "the leader's snapshot of the metadata: \(error)")
            }
        } then: { _ in
        }
    }

    /// Puts the leader's snapshot in the place of the log, if it can be read.
    ///
    /// Its file gets its name first: after a crash the next start finishes the work.
    func install(_ id: SnapshotID) {
        // When this one's turn comes, all pieces are written.
        inBackground {
        } then: { [self] in
            let isTaken = scope.submit(to: .loading, of: log.world.background) {
                [log] () -> (MetadataSnapshot, StoredSnapshot)? in
                do {
                    let snapshot = try log.snapshots.loadFetched(id, clusterID: log.clusterID)
                    return (snapshot, try log.snapshots.finishFetched(id))
                } catch {
                    log.world.log(.warn, "the leader's snapshot of the metadata: \(error)")
                    log.snapshots.discardFetched(id)
                    return nil
                }
            } then: { [self] fetched in
                guard let (snapshot, stored) = fetched else { return step(.snapshotRefused) }
                replaceLog(with: snapshot, stored)
            }
            if !isTaken { step(.snapshotRefused) }
        }
    }

    private func replaceLog(with snapshot: MetadataSnapshot, _ stored: StoredSnapshot) {
        // From here on nobody needs the records before it.
        observer?.logBegins(with: snapshot)
        inBackground { [log] in
            try log.log.truncateFully(startingAt: stored.id.endOffset)
            try log.snapshots.remove(before: stored.id)
        } then: { [self] in
            log.world.log(.info, "the metadata log begins with the leader's snapshot \(stored.id)")
            step(.snapshotInstalled(stored, controls: snapshot.controls))
        }
    }
}
