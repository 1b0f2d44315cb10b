internal import ApusMetadata
internal import ApusPrimitives

/// What a member may see of its pattern's topics, as of its last heartbeat.
struct SubscriberRights: Sendable {
    struct Client: Hashable, Sendable {
        let principal: Principal
        let host: String
    }

    let client: Client
    /// The digest of the ACLs, and the pattern's topics, that `hidden` was worked out from.
    let rules: UInt64
    var matched: [String]
    /// Those of `matched` that the member may not describe. Usually none.
    let hidden: Set<ExactString>
}

/// Subscribers of one pattern may have different rights. The pattern has the topics that any of them
/// may describe, and a target leaves out what is hidden from its member.
///
/// Rights are not in the log, and a member's are known only from its heartbeats. So a target may have
/// a topic that its member may not describe. That member's next heartbeat replaces the target before
/// it hands out anything.
extension ConsumerGroup {
    /// The rights of the member that sent the heartbeat; nil without a pattern or an authorizer.
    func currentRights(
        of change: ConsumerChange, in image: ConsumerGroupImage, _ context: ConsumerContext
    ) -> SubscriberRights? {
        guard let access = context.access, let pattern = change.profile.subscription.pattern
        else { return nil }
        let matched = image.patterns[pattern]?.topics ?? []
        let digest = access.image.accessRules.digest
        if var known = rights[change.member], known.client == access.subscriber,
            known.rules == digest, known.matched == matched
        {
            // Arrays that share their storage are compared at once.
            known.matched = matched
            return known
        }
        return SubscriberRights(
            client: access.subscriber, rules: digest, matched: matched,
            hidden: matched.filter { !access.allows(.describe, .topic($0)) }.exactSet)
    }

    /// Whether the member's target has a hidden topic, or was made without one that is visible now.
    func isTargetOutdated(
        of member: String, by current: SubscriberRights, in image: ConsumerGroupImage
    ) -> Bool {
        if let before = rights[member]?.hidden, !before.isSubset(of: current.hidden) { return true }
        if current.hidden.isEmpty { return false }
        let hidden = Set(current.hidden.compactMap { image.topics[$0]?.id })
        return image.targets[member]?.topics.contains { hidden.contains($0.id) } ?? false
    }

    /// Whether the pattern has not been matched with the rights of this heartbeat's client yet.
    func bringsNewRights(
        _ change: ConsumerChange, isChanged: Bool, _ context: ConsumerContext
    ) -> Bool {
        guard let access = context.access, let pattern = change.profile.subscription.pattern,
            isChanged || rights[change.member]?.client != access.subscriber
        else { return false }
        let client = access.distinct(access.subscriber)
        return !rights.contains { member, known in
            access.distinct(known.client) == client
                && image.members[member.text]?.profile.subscription.pattern?.exact == pattern.exact
        }
    }

    /// Those of a pattern's matches that any subscriber may describe. For a subscriber whose rights
    /// are not known yet, the pattern keeps the topics that it has.
    func visible(
        _ topics: [String], of pattern: String, to sender: String, in image: ConsumerGroupImage,
        _ context: ConsumerContext
    ) -> [String] {
        guard let access = context.access else { return topics }
        var clients: Set = [access.distinct(access.subscriber)]
        var hasUnknown = false
        for member in image.members.values
        where member.profile.subscription.pattern?.exact == pattern.exact
            && member.id.exact != sender.exact
        {
            if let known = rights[member.id] {
                clients.insert(access.distinct(known.client))
            } else {
                hasUnknown = true
            }
        }
        let kept = (hasUnknown ? image.patterns[pattern]?.topics ?? [] : []).exactSet
        let subscribers = clients.map { access.of($0.principal, from: $0.host) }
        return topics.filter { topic in
            kept.contains(topic) || subscribers.contains { $0.allows(.describe, .topic(topic)) }
        }
    }
}

extension Access {
    fileprivate var subscriber: SubscriberRights.Client { .init(principal: principal, host: host) }

    /// Drops the host where no ACL names one, so that a user's rights are checked once for all hosts.
    fileprivate func distinct(_ client: SubscriberRights.Client) -> SubscriberRights.Client {
        image.accessRules.hasHosts ? client : .init(principal: client.principal, host: "")
    }
}
