internal import ApusCatalogs
internal import ApusConnectData
internal import ApusJSONText
internal import ApusPrimitives
internal import ApusRevisions

extension ConnectCluster {
    /// What `encryptSecrets` has done and found.
    struct SecretsReview {
        /// How many records it has encrypted.
        var encrypted = 0
        /// The connectors whose secrets stay in the clear, because there is no key.
        var exposed: [String] = []
        /// A sentence for each connector whose secrets cannot be read.
        var problems: [String] = []
    }

    /// Encrypts with the first key all secrets that are in the clear or have another of the keys. A record keeps its
    /// key, so the catalog does not change and no connector restarts. What it cannot read stays as it is.
    ///
    /// It deletes a record again that it has rewritten while the catalog accepted the end of its entry. No later entry
    /// can name that record.
    func encryptSecrets() async throws -> SecretsReview {
        let before = try await topics.catalog()
        var review = SecretsReview()
        var rewritten: [String] = []
        for record in try await secrets.records() {
            let owner = before.connectors.first { $0.secretsKey == record.key }?.name
            let members: JSONMembers
            do { members = try record.secrets(with: secrets.keys) } catch {
                if let owner { review.problems.append("the connector \(owner): \(error)") }
                continue
            }
            guard let first = secrets.keys.first else {
                if let owner { review.exposed.append(owner) }
                continue
            }
            if record.encryptionKeyID == first.id { continue }
            try await secrets.write(.object(members), as: record.key, encryption: first)
            review.encrypted += 1
            if owner != nil { rewritten.append(record.key) }
        }
        if rewritten.isEmpty { return review }
        let after = try await topics.catalog()
        guard after.revisions.continues(before.revisions) else { return review }
        for key in rewritten where !after.connectors.contains(where: { $0.secretsKey == key }) {
            try await secrets.remove(key)
        }
        return review
    }

    /// Keeps a gateway that lacks the others' key from storing secrets in the clear.
    func requireKeyIfUsed(in catalog: ConnectCatalog) async throws {
        guard secrets.keys.isEmpty else { return }
        let used = try await secrets.records().filter { record in
            catalog.connectors.contains { $0.secretsKey == record.key }
        }
        guard let id = used.compactMap(\.encryptionKeyID).first else { return }
        throw ConnectError(
            .failure,
            "The secrets of these connectors are encrypted, and this gateway has no key. Set its "
                + "\(EncryptionKey.setting) to the key \(id), or to a new one if that is lost.")
    }
}
