//! The registry's HTTP API. `docs/schemas.md` lists the routes.

use model::sorted::SortedSet;
use serde_json::{Map, Value, json};

use super::request::{Request, has_content};
use super::{Level, Refusal, Registry, Version, check_subject};
use crate::framing::guid_text;
use crate::limits::VERSIONS_MAX;
use crate::schema::Format;

/// The `Content-Type` of every response.
pub const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The registry's response to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// JSON. An error has `error_code` and `message`.
    pub body: String,
    /// The request has changed the registry. One that is kept on disk must be saved before the response leaves.
    pub has_changed: bool,
}

impl Registry {
    /// Serves one request. `target` is the path with its query.
    pub fn handle(&mut self, method: &str, target: &str, body: &[u8]) -> Response {
        let count = self.contents.versions.len();
        match Request::new(target, body).and_then(|request| self.route(method, &request)) {
            Ok(json) => {
                let has_changed = matches!(method, "PUT" | "DELETE") || count != self.contents.versions.len();
                Response { status: 200, body: json.to_string(), has_changed }
            }
            Err(Refusal { code, message }) => Response {
                status: if code < 1000 { code } else { code / 100 } as u16,
                body: json!({"error_code": code, "message": message}).to_string(),
                has_changed: false,
            },
        }
    }

    fn route(&mut self, method: &str, request: &Request<'_>) -> Result<Value, Refusal> {
        let path: Vec<&str> = request.path.iter().map(String::as_str).collect();
        let with_deleted = request.flag("deleted");
        match (method, &path[..]) {
            ("GET", []) => Ok(json!({})),
            ("GET", ["schemas", "types"]) => Ok(json!([Format::Json, Format::Protobuf, Format::Avro])),
            ("GET", ["schemas"]) => self.all_schemas(request),
            ("GET", ["schemas", "ids", id]) => self.show_schema(self.id(id)?, request),
            ("GET", ["schemas", "ids", id, "subjects"]) => {
                let id = self.id(id)?;
                Ok(request.page(self.listed(request).filter(|one| one.id == id).map(|one| &*one.subject)))
            }
            ("GET", ["schemas", "ids", id, "versions"]) => {
                let id = self.id(id)?;
                let uses = self.listed(request).filter(|one| one.id == id);
                Ok(request.page(uses.map(|one| json!({"subject": one.subject, "version": one.version}))))
            }
            ("GET", ["schemas", "guids", guid]) => {
                let id = u128::from_str_radix(&guid.replace('-', ""), 16).ok().and_then(|guid| self.id_of(guid));
                let unknown = || Refusal::new(40403, format!("the registry has no schema with the GUID {guid}"));
                self.show_schema(id.ok_or_else(unknown)?, request)
            }
            ("GET", ["subjects"]) => {
                Ok(request.page(self.listed(request).map(|one| &*one.subject).collect::<SortedSet<_>>()))
            }
            ("GET", ["subjects", subject, "versions"]) => {
                self.subject(subject, with_deleted || request.flag("deletedOnly"))?;
                Ok(request.page(self.listed(request).filter(|one| one.subject == *subject).map(|one| one.version)))
            }
            ("GET", ["subjects", subject, "versions", version]) => {
                self.show_version(self.version(subject, version, with_deleted)?, request)
            }
            ("GET", ["subjects", subject, "versions", version, "schema"]) => {
                let shown = self.show_version(self.version(subject, version, with_deleted)?, request)?;
                let text = &shown["schema"];
                Ok(serde_json::from_str(text.as_str().unwrap_or_default()).unwrap_or(text.clone()))
            }
            ("GET", ["subjects", subject, "versions", version, "referencedby"]) => {
                let referrers = self.referrers(self.version(subject, version, with_deleted)?);
                Ok(request.page(referrers.map(|one| one.id).collect::<SortedSet<_>>()))
            }
            ("GET", ["subjects", subject, "metadata"]) => self.latest_with_metadata(subject, request),
            ("POST", ["subjects", subject, "versions"]) => {
                let version = self.add(subject, request.definition(self)?)?;
                // The schema is registered, so a format that it lacks must not fail the request.
                self.show_version(&version, request).or(Ok(json!({"id": version.id})))
            }
            ("POST", ["subjects", subject]) => self.look_up(subject, request),
            ("DELETE", ["subjects", subject]) => {
                let versions = self.subject(subject, request.flag("permanent"))?.into_iter().cloned().collect();
                self.delete(versions, request).map(Into::into)
            }
            ("DELETE", ["subjects", subject, "versions", version]) => {
                let version = self.version(subject, version, request.flag("permanent"))?.clone();
                self.delete(vec![version], request).map(|numbers| numbers[0].into())
            }
            ("POST", ["compatibility", "subjects", subject, "versions"]) => {
                self.test(subject, self.versions(subject).collect(), request)
            }
            ("POST", ["compatibility", "subjects", subject, "versions", version]) => {
                let is_first = *version == "latest" && !self.has_subject(subject);
                let earlier = if is_first { Vec::new() } else { vec![self.version(subject, version, false)?] };
                self.test(subject, earlier, request)
            }
            ("GET", ["config"]) => Ok(json!({"compatibilityLevel": self.contents.compatibility})),
            ("GET", ["config", subject]) => {
                if !request.flag("defaultToGlobal") {
                    self.own_level(subject)?;
                }
                Ok(json!({"compatibilityLevel": self.level(subject)}))
            }
            ("PUT", ["config"]) => {
                self.contents.compatibility = requested_level(request)?;
                Ok(json!({"compatibility": self.contents.compatibility}))
            }
            ("PUT", ["config", subject]) => self.set_level(subject, requested_level(request)?),
            ("DELETE", ["config"]) => {
                Ok(json!({"compatibilityLevel": std::mem::take(&mut self.contents.compatibility)}))
            }
            ("DELETE", ["config", subject]) => {
                let level = self.own_level(subject)?;
                self.contents.subject_compatibility.remove(*subject);
                Ok(json!({"compatibilityLevel": level}))
            }
            ("GET", ["mode"] | ["mode", _]) => Ok(json!({"mode": "READWRITE"})),
            ("GET", ["contexts"]) => Ok(json!(["."])),
            // After a 404 for `/associations`, serializers use the subject TOPIC-value.
            _ => {
                let code = if method == "GET" { 404 } else { 405 };
                Err(Refusal { code, ..Refusal::unsupported(&format!("{method} /{}", path.join("/"))) })
            }
        }
    }

    fn id(&self, text: &str) -> Result<u32, Refusal> {
        let id = text.parse().map_err(|_| Refusal::new(40403, format!("{text:?} is not a schema id")))?;
        self.schema(id).map(|_| id)
    }

    /// The versions that the parameters of a list select.
    fn listed<'a>(&'a self, request: &'a Request<'_>) -> impl Iterator<Item = &'a Version> {
        let is_wanted = |one: &Version| match request.flag("deletedOnly") || request.flag("deleted_only") {
            true => one.is_deleted,
            false => !one.is_deleted || request.flag("deleted"),
        };
        // This prefix stands for every context.
        let prefix = request.parameter("subjectPrefix").trim_start_matches(":*:");
        self.contents.versions.iter().filter(move |one| is_wanted(one) && one.subject.starts_with(prefix))
    }

    fn subject(&self, subject: &str, with_deleted: bool) -> Result<Vec<&Version>, Refusal> {
        let all = self.contents.versions.iter().filter(|one| one.subject == subject);
        let versions: Vec<&Version> = all.filter(|one| with_deleted || !one.is_deleted).collect();
        match versions.is_empty() {
            true => Err(Refusal::new(40401, format!("Subject '{subject}' not found."))),
            false => Ok(versions),
        }
    }

    pub(super) fn version(&self, subject: &str, version: &str, with_deleted: bool) -> Result<&Version, Refusal> {
        let number = match (version, version.parse::<u32>()) {
            ("latest" | "-1", _) => None,
            (_, Ok(number @ 1..)) => Some(number),
            _ => {
                return Err(Refusal::new(
                    42202,
                    format!("the version {version:?} is neither latest nor a number from 1"),
                ));
            }
        };
        let found =
            self.subject(subject, with_deleted)?.into_iter().rfind(|one| number.is_none_or(|it| it == one.version));
        found.ok_or_else(|| Refusal::new(40402, format!("the subject {subject} has no version {version}")))
    }

    fn referrers<'a>(&'a self, to: &'a Version) -> impl Iterator<Item = &'a Version> {
        self.contents.versions.iter().filter(move |one| {
            let mut references = self.schema(one.id).into_iter().flat_map(|(definition, _)| &definition.references);
            !one.is_deleted && references.any(|it| it.subject == to.subject && it.version == to.version)
        })
    }

    fn show_schema(&self, id: u32, request: &Request<'_>) -> Result<Value, Refusal> {
        let (definition, compiled) = self.schema(id)?;
        let format = request.parameter("format");
        if !matches!(format, "" | "default" | "serialized")
            && (format != "resolved" || !definition.references.is_empty())
        {
            return Err(Refusal::unsupported(&format!("the format {format:?} for this schema")));
        }
        let text = compiled.parsed.rewritten(format == "serialized").unwrap_or_else(|| definition.text.clone());
        let mut json = json!({"schema": text, "guid": guid_text(compiled.guid), "schemaType": definition.format});
        if !definition.references.is_empty() {
            let all = definition.references.iter();
            json["references"] =
                all.map(|one| json!({"name": one.name, "subject": one.subject, "version": one.version})).collect();
        }
        if !definition.metadata.is_null() {
            json["metadata"] = definition.metadata.clone();
        }
        Ok(json)
    }

    fn show_version(&self, version: &Version, request: &Request<'_>) -> Result<Value, Refusal> {
        let mut json = self.show_schema(version.id, request)?;
        (json["subject"], json["version"], json["id"]) =
            (json!(version.subject), json!(version.version), json!(version.id));
        Ok(json)
    }

    fn all_schemas(&self, request: &Request<'_>) -> Result<Value, Refusal> {
        let is_wanted =
            |one: &&Version| !request.flag("latestOnly") || self.versions(&one.subject).next_back() == Some(one);
        let shown = self.listed(request).filter(is_wanted).map(|one| self.show_version(one, request));
        Ok(request.page(shown.collect::<Result<Vec<_>, _>>()?))
    }

    fn latest_with_metadata(&self, subject: &str, request: &Request<'_>) -> Result<Value, Refusal> {
        let has_all = |one: &&Version| {
            let mut wanted = request.parameters("key").zip(request.parameters("value"));
            self.schema(one.id).is_ok_and(|(it, _)| wanted.all(|(key, value)| it.metadata["properties"][key] == value))
        };
        let found = self.subject(subject, request.flag("deleted"))?.into_iter().rfind(has_all);
        self.show_version(
            found.ok_or(Refusal::new(40403, format!("no version of {subject} has this metadata")))?,
            request,
        )
    }

    fn look_up(&self, subject: &str, request: &Request<'_>) -> Result<Value, Refusal> {
        let versions = self.subject(subject, request.flag("deleted"))?;
        let definition = request.definition(self)?;
        let compiled = self.compile(&definition).map_err(Refusal::invalid_schema)?;
        let found = versions.into_iter().rfind(|one| self.is_same(one.id, &definition, &compiled));
        self.show_version(
            found.ok_or(Refusal::new(40403, format!("no version of {subject} has this schema")))?,
            request,
        )
    }

    /// Hides versions, or with `permanent` forgets versions that are hidden. Returns their numbers.
    fn delete(&mut self, versions: Vec<Version>, request: &Request<'_>) -> Result<Vec<u32>, Refusal> {
        let is_permanent = request.flag("permanent");
        for one @ Version { subject, version, is_deleted, .. } in &versions {
            if let Some(referrer) = self.referrers(one).find(|referrer| !versions.contains(referrer)) {
                let id = referrer.id;
                return Err(Refusal::new(42206, format!("schema {id} refers to version {version} of {subject}")));
            }
            if is_permanent && !is_deleted {
                return Err(Refusal::new(
                    40405,
                    format!("first delete version {version} of {subject} without permanent"),
                ));
            }
        }
        self.contents.versions.retain(|one| !is_permanent || !versions.contains(one));
        self.contents.versions.iter_mut().filter(|one| versions.contains(one)).for_each(|one| one.is_deleted = true);
        Ok(versions.iter().map(|one| one.version).collect())
    }

    fn test(&self, subject: &str, earlier: Vec<&Version>, request: &Request<'_>) -> Result<Value, Refusal> {
        let compiled = self.compile(&request.definition(self)?).map_err(Refusal::invalid_schema)?;
        let obstacle = self.obstacle(subject, &compiled, earlier)?;
        Ok(json!({"is_compatible": obstacle.is_none(), "messages": Vec::from_iter(obstacle)}))
    }

    fn own_level(&self, subject: &str) -> Result<Level, Refusal> {
        let level = self.contents.subject_compatibility.get(subject).copied();
        level.ok_or_else(|| Refusal::new(40408, format!("the subject {subject} has no compatibility level of its own")))
    }

    fn set_level(&mut self, subject: &str, level: Level) -> Result<Value, Refusal> {
        check_subject(subject)?;
        let levels = &mut self.contents.subject_compatibility;
        if levels.len() >= VERSIONS_MAX && !levels.contains_key(subject) {
            return Err(Refusal::unsupported(&format!("more than {VERSIONS_MAX} configured subjects")));
        }
        levels.insert(subject.into(), level);
        Ok(json!({"compatibility": level}))
    }
}

fn requested_level(request: &Request<'_>) -> Result<Level, Refusal> {
    let mut settings: Map<String, Value> = request.json()?;
    let level = ["compatibility", "compatibilityLevel"].map(|name| settings.remove(name).filter(has_content));
    // Schemas are always compared in a normal form.
    if let Some((name, _)) = settings.iter().find(|(name, it)| *name != "normalize" && has_content(it) && **it != false)
    {
        return Err(Refusal::unsupported(&format!("the setting {name}")));
    }
    let level = level.iter().flatten().find_map(Value::as_str).unwrap_or_default().to_uppercase();
    serde_json::from_value(level.into()).map_err(|error| Refusal::new(42203, format!("invalid compatibility: {error}")))
}
