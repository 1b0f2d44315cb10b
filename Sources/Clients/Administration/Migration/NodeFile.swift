internal import ApusNetworking
package import ApusPrimitives
package import ApusSecurity
internal import ApusSettings

/// A node's server.properties and the key stores that it names, read with the loader of `brokerd`.
package struct NodeFile {
    /// nil if the file has no valid id.
    package let node: BrokerID?
    package private(set) var findings: [MigrationFinding] = []

    /// - Parameter text: the content of the file at `path`.
    package init(
        _ text: String, at path: String, _ javaOptions: JavaOptions, _ files: any FileSystem
    ) {
        let (properties, syntax) = PropertiesFile.parse(text, name: path)
        let id = properties.last { ["node.id", "broker.id"].contains($0.key) }
        node = id.flatMap { Int32(ConfigurationText.trim($0.value)) }.map { BrokerID($0) }
        let logins = ListenerLogins(properties, javaOptions, files)
        let located = { (line: String) in line.hasPrefix(path) ? line : "\(path): \(line)" }
        var problems = syntax
        do {
            let (configuration, warnings) = try ConfigurationLoader.load(
                properties + logins.settings, hostName: PosixProcess.hostName() ?? "localhost",
                files: files)
            findings = (logins.problems + warnings).map {
                .note(
                    .file, located($0), "Apus starts with this warning. Check that it is harmless.")
            }
            checkKeyStores(of: configuration, path, files)
            if configuration.zooKeeper != nil {
                let origin = properties.last { $0.key == "zookeeper.connect" }?.origin ?? path
                findings.append(
                    .blocker(
                        .file,
                        "\(origin): zookeeper.connect is set, and Apus cannot take over a cluster that uses ZooKeeper",
                        "Migrate the cluster to KRaft with Kafka 3.9 first."))
            }
        } catch {
            problems += logins.problems + error.lines
        }
        findings += problems.map {
            .blocker(
                .file, located($0), "Apus would not start. Change the file, then check it again.")
        }
        for property in properties where !ConfigurationText.trim(property.value).isEmpty {
            if let finding = MigrationFinding.delegationTokens(.file, property.key) {
                findings.append(finding.about(property.origin))
            }
        }
    }

    private mutating func checkKeyStores(
        of configuration: BrokerConfiguration, _ path: String, _ files: any FileSystem
    ) {
        for side in configuration.tlsSides {
            do {
                _ = try TLSContext(configuration.layers.values.tlsSettings(of: side, files))
            } catch {
                let finding = MigrationFinding.blocker(
                    .file, "\(path): TLS of listener \(side.listener): \(error)",
                    "Apus would not start. Give it stores in PEM, PKCS #12 or JKS that it can read."
                )
                if !findings.contains(finding) { findings.append(finding) }
            }
        }
    }
}
