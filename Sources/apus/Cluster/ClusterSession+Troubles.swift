internal import ApusClient
internal import ApusHealth
internal import ApusPrimitives

extension ClusterSession {
    /// After a change of settings, warns of the share groups whose dead letters it has left without a place.
    func warnOfDeadLetters(afterChanging names: [String], of owner: SettingOwner) async {
        switch owner {
        case .group(let id) where names.contains("errors.deadletterqueue.topic.name"):
            await warn { $0.group.exact == id.exact }
        case .topic(let name)
        where names.contains("cleanup.policy")
            || names.contains("errors.deadletterqueue.group.enable"):
            await warnOfDeadLetters(to: [name])
        default: break
        }
    }

    /// Warns of the share groups that name one of these topics for dead letters, and cannot use it.
    func warnOfDeadLetters(to topics: [String]) async {
        if !topics.isEmpty { await warn { topics.contains($0.deadLetterTopic) } }
    }

    private func warn(where isAffected: (GroupTrouble) -> Bool) async {
        for trouble in await admin.groupTroubles() where isAffected(trouble) {
            note(trouble.sentence)
        }
    }
}
