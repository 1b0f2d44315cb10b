import ApusConnectData
import ApusConnectors
import ApusPrimitives
import ApusTestSupport
import Testing

@testable import ApusGateway

@Suite("The references of settings") struct SettingReferenceTests {
    private func section(_ heading: String, _ settings: [SettingDeclaration], note: String? = nil)
        -> [String]
    {
        let noBound = ", at least \(Int64.min)"
        let rows = settings.map {
            $0.cells.map { $0.replacing(noBound, with: "") } + [$0.documentation]
        }
        let table =
            rows.isEmpty
            ? ["It has no settings."]
            : markdownTable(["Setting", "Type, values", "Default", "Meaning"], rows)
        return ["", heading, ""] + (note.map { [$0, ""] } ?? []) + table
    }

    @Test("the manual has every setting of the gateway") func gateway() throws {
        try expectGenerated(
            "docs/reference/gateway-settings.md",
            [
                "# The gateway's settings", "",
                "This page is generated from the declarations in `Sources/Gateway/Settings`. [The schema registry](../operating/schemas.md) says how to give them to `gatewayd`.",
            ] + section("## The cluster and TLS", GatewayKey.others)
                + GatewayKey.groups.flatMap {
                    section("## \($0.title)", $0.keys.map(\.declaration))
                })
    }

    @Test("each declared default is the one that a gateway has")
    func defaults() throws {
        func described(_ settings: GatewaySettings) -> String {
            "\(settings.registry) \(settings.records) \(settings.principalMappingRules) \(settings.topic) "
                + "\(settings.defaultLevel) \(settings.otherRegistryGroup) \(settings.sql.startsAtEarliest as Any)"
        }
        var settings = GatewaySettings()
        for key in GatewayKey.all {
            if let text = key.declaration.defaultText { try key.read(text, &settings) }
        }
        #expect(described(settings) == described(GatewaySettings()))
    }

    private func sections<Product>(
        _ title: String, _ plugins: [ConnectPlugin<Product>],
        _ settings: (ConnectPlugin<Product>) -> [SettingDeclaration]
    ) -> [String] {
        ["", "## \(title)"]
            + plugins.flatMap { plugin in
                let parts = plugin.classNames[0].split(separator: ".")
                let isShared =
                    plugins.count { $0.classNames[0].hasSuffix(".\(parts.last ?? "")") } > 1
                let name = isShared ? plugin.classNames[0] : String(parts.last ?? "")
                let classes = plugin.classNames.map { "`\($0)`" }.joined(separator: ", ")
                return section("### `\(name)`", settings(plugin), note: "Class: \(classes).")
            }
    }

    private func own<Product>(_ plugin: ConnectPlugin<Product>) -> [SettingDeclaration] {
        let reader = SettingsReader(ConnectSettings(), host: ConnectHost())
        _ = plugin.make(reader)
        return reader.definitions
    }

    private func planned(_ name: String) -> [SettingDeclaration] {
        ConnectorPlan(ConnectSettings([("connector.class", name)]), host: ConnectHost()).definitions
    }

    @Test("the manual has every setting of the connectors and their plug-ins") func connectors()
        throws
    {
        let common = planned("none")
        func further<Product>(_ plugin: ConnectPlugin<Product>) -> [SettingDeclaration] {
            planned(plugin.classNames[0]).filter { one in !common.contains { $0.name == one.name } }
        }
        var lines = [
            "# The connectors' settings", "",
            "This page is generated from the declarations in `Sources/Connect`. [Connectors](connectors.md) leads to the page of each one, which also has the",
            "settings that exist only beside certain values of others, and those that are ignored or refused. Each transform with `$Value` also has a form with `$Key`.",
        ]
        lines += section("## All connectors", common)
        lines += sections("Sources", ConnectPlugins.sources, further)
        lines += sections("Sinks", ConnectPlugins.sinks, further)
        lines += sections("Converters", ConnectPlugins.converters, own)
        lines += sections(
            "Transforms", ConnectPlugins.transforms.filter { !$0.classNames[0].hasSuffix("$Key") },
            own)
        lines += sections("Predicates", ConnectPlugins.predicates, own)
        try expectGenerated("docs/reference/connector-settings.md", lines)
    }
}
