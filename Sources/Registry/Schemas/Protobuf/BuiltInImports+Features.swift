extension BuiltInImports {
    /// The part of `descriptor.proto` that editions add.
    static let featureSetText = """
        message FeatureSet {
          optional FieldPresence field_presence = 1; optional EnumType enum_type = 2;
          optional RepeatedFieldEncoding repeated_field_encoding = 3;
          optional Utf8Validation utf8_validation = 4; optional MessageEncoding message_encoding = 5;
          optional JsonFormat json_format = 6; optional EnforceNamingStyle enforce_naming_style = 7;
          optional VisibilityFeature.DefaultSymbolVisibility default_symbol_visibility = 8;
          extensions 1000 to 10000;
          enum FieldPresence { EXPLICIT = 1; IMPLICIT = 2; LEGACY_REQUIRED = 3; }
          enum EnumType { OPEN = 1; CLOSED = 2; }
          enum RepeatedFieldEncoding { PACKED = 1; EXPANDED = 2; }
          enum Utf8Validation { VERIFY = 2; NONE = 3; }
          enum MessageEncoding { LENGTH_PREFIXED = 1; DELIMITED = 2; }
          enum JsonFormat { ALLOW = 1; LEGACY_BEST_EFFORT = 2; }
          enum EnforceNamingStyle { STYLE2024 = 1; STYLE_LEGACY = 2; }
          message VisibilityFeature {
            enum DefaultSymbolVisibility {
              EXPORT_ALL = 1; EXPORT_TOP_LEVEL = 2; LOCAL_ALL = 3; STRICT = 4;
            }
          }
        }
        """

    /// The features of code generators, by their files in `google/protobuf`. The package is `pb`.
    static let languageFeatures: KeyValuePairs<String, String> = [
        "cpp_features": """
        extend google.protobuf.FeatureSet { optional CppFeatures cpp = 1000; }
        message CppFeatures {
          optional bool legacy_closed_enum = 1; optional StringType string_type = 2;
          optional bool enum_name_uses_string_view = 3;
          enum StringType { VIEW = 1; CORD = 2; STRING = 3; }
        }
        """,
        "java_features": """
        extend google.protobuf.FeatureSet { optional JavaFeatures java = 1001; }
        message JavaFeatures {
          optional bool legacy_closed_enum = 1; optional Utf8Validation utf8_validation = 2;
          optional bool large_enum = 3; optional bool use_old_outer_classname_default = 4;
          optional NestInFileClassFeature.NestInFileClass nest_in_file_class = 5;
          enum Utf8Validation { DEFAULT = 1; VERIFY = 2; }
          message NestInFileClassFeature { enum NestInFileClass { NO = 1; YES = 2; LEGACY = 3; } }
        }
        """,
        "go_features": """
        extend google.protobuf.FeatureSet { optional GoFeatures go = 1002; }
        message GoFeatures {
          optional bool legacy_unmarshal_json_enum = 1; optional APILevel api_level = 2;
          optional StripEnumPrefix strip_enum_prefix = 3;
          enum APILevel { API_LEVEL_UNSPECIFIED = 0; API_OPEN = 1; API_HYBRID = 2; API_OPAQUE = 3; }
          enum StripEnumPrefix {
            STRIP_ENUM_PREFIX_KEEP = 1; STRIP_ENUM_PREFIX_GENERATE_BOTH = 2;
            STRIP_ENUM_PREFIX_STRIP = 3;
          }
        }
        """,
    ]
}
