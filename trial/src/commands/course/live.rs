//! `trial play` and `trial lesson --live`: pages on loopback, and a run for each of its moves.
//!
//! ```text
//! GET /                    POST /run ["crash:broker 1@2500ms+3s", "fix:0"]      the page that the command names
//! GET /lesson-A.html       POST /run/A                                          any page of the course
//! GET /index.html
//! ```
#![allow(clippy::disallowed_methods, reason = "it serves a browser, outside the simulation")]

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use campaigns::play::{Game, Player, Walk};
use clap::Args;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, ORIGIN, X_CONTENT_TYPE_OPTIONS};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{HeaderMap, Request, Response};
use hyper_util::rt::TokioIo;
use miette::{IntoDiagnostic, miette};
use model::Bug;
use scenarios::Setting;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;

use super::browser;
use super::contents::{Content, Course};
use super::html::{self, Links, Runs};
use crate::commands::{Exit, parse_bug, print};

/// A fixed one keeps saved URLs valid.
const PORT: u16 = 9099;
const REQUEST_BYTES_MAX: usize = 16 << 10;
/// Of a connection, which carries one request.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(120);
const NOT_FOUND: &str = "there is no such page; start at /";
const POLICY: &str = "default-src 'unsafe-inline' data:; connect-src 'self'; frame-ancestors 'none'";

#[derive(Args)]
pub(crate) struct Arguments {
    /// A scenario file, or the name of one in the catalogue
    #[arg(value_name = "SCENARIO")]
    scenario: String,
    /// The seed [default: the scenario's, or 1]
    #[arg(long, value_name = "N")]
    seed: Option<u64>,
    /// Override a key of the scenario, such as producers.0.rate=1/s
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<Setting>,
    /// Plant a bug in every broker (see docs/bugs.md)
    #[arg(long, value_name = "BUG", value_parser = parse_bug)]
    plant: Option<Bug>,
    #[command(flatten)]
    serving: Serving,
}

#[derive(Args)]
pub(super) struct Serving {
    /// The port of the live page, on 127.0.0.1 [default: 9099, or else a free one]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
    /// Do not open a browser
    #[arg(long)]
    pub(super) no_open: bool,
}

pub(crate) fn play(arguments: &Arguments) -> miette::Result<Exit> {
    let spec = runner::files::read_scenario_with(&arguments.scenario, &arguments.settings)?.scenario;
    let (scenario, plant) = (runner::files::scenario_text(&arguments.scenario)?, arguments.plant);
    // The file's own text leaves its defaults open, so that a learner can change them.
    let scenario = arguments.settings.iter().try_fold(scenario, |text, one| one.apply(&arguments.scenario, &text))?;
    let fixes = Vec::from_iter(plant.map(|bug| (format!("Remove the bug {}", bug.name()), scenario.clone())));
    let seed = arguments.seed.or(spec.seed).unwrap_or(crate::commands::run::SEED_DEFAULT);
    let game = Game { scenario, seed, plant, fixes, ..Game::default() };
    let page = html::scenario(&spec, html::stage(&game, &Runs::Served("run".into(), &[])));
    arguments.serving.serve(Served::Scenario { page, game })
}

pub(super) enum Served {
    Scenario {
        page: String,
        game: Game,
    },
    Course {
        course: Course,
        /// The place of the page at `/`, or none for the index.
        first: Option<usize>,
        /// Replaces the seed of that page.
        seed: Option<u64>,
    },
}

impl Served {
    /// None if there is no page with that path.
    fn page(&self, path: &str, player: &mut Player) -> Option<miette::Result<String>> {
        let (course, first) = match self {
            Served::Scenario { page, .. } => return (path == "/").then(|| Ok(page.clone())),
            Served::Course { course, first, .. } => (course, first),
        };
        let place = match (path, first) {
            ("/index.html", _) | ("/", None) => return Some(Ok(html::index(course))),
            ("/", Some(first)) => *first,
            _ => course.pages.iter().position(|page| path.strip_prefix('/') == Some(page.file().as_str()))?,
        };
        let (page, links) = (&course.pages[place], Links::within(course, place));
        let url = format!("run/{}", page.id);
        let game = self.game(&format!("/{url}"));
        Some(match &page.content {
            Content::Lab(lab) => Ok(html::lab(lab, page, &links)),
            Content::Puzzle(puzzle) => game?.map(|game| html::puzzle(puzzle, &game, &Runs::Served(url, &[]), &links)),
            Content::Lesson(lesson) => game?.and_then(|game| {
                let stage = html::stage(&game, &Runs::Served(url, &lesson.seeds));
                html::lesson(lesson, (&Walk::of(lesson, player)?, stage), &[], &links)
            }),
        })
    }

    /// None if no game takes its moves at that path.
    fn game(&self, path: &str) -> Option<miette::Result<Game>> {
        let (course, first, seed) = match self {
            Served::Scenario { game, .. } => return (path == "/run").then(|| Ok(game.clone())),
            Served::Course { course, first, seed } => (course, *first, *seed),
        };
        let place = match path.strip_prefix("/run")? {
            "" => first?,
            rest => course.pages.iter().position(|page| rest.strip_prefix('/') == Some(page.id.as_str()))?,
        };
        let game = match &course.pages[place].content {
            Content::Lesson(lesson) => Game::of_lesson(lesson),
            Content::Puzzle(puzzle) => Game::of_puzzle(puzzle),
            Content::Lab(_) => return None,
        };
        Some(game.map(|game| Game { seed: seed.filter(|_| first == Some(place)).unwrap_or(game.seed), ..game }))
    }
}

struct Server {
    port: u16,
    served: Served,
    /// One run at a time.
    player: Arc<Mutex<Player>>,
}

impl Serving {
    /// Until the process is ended.
    pub(super) fn serve(&self, served: Served) -> miette::Result<Exit> {
        tokio::runtime::Builder::new_current_thread().enable_all().build().into_diagnostic()?.block_on(async {
            let listener = match TcpListener::bind((Ipv4Addr::LOCALHOST, self.port.unwrap_or(PORT))).await {
                Err(_) if self.port.is_none() => TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await,
                bound => bound,
            };
            let listener =
                listener.map_err(|error| miette!(help = "choose another --port", "cannot listen: {error}"))?;
            let address = listener.local_addr().into_diagnostic()?;
            print(&format!("open http://{address}/ in a browser; ctrl-c ends it\n"));
            if !self.no_open {
                browser::open(Path::new(&format!("http://{address}/")));
            }
            let server = Arc::new(Server { port: address.port(), served, player: Arc::default() });
            loop {
                match listener.accept().await {
                    Ok((stream, _)) => _ = tokio::spawn(server.clone().handle(stream)),
                    Err(_out_of_files) => tokio::time::sleep(Duration::from_millis(100)).await,
                }
            }
        })
    }
}

impl Server {
    async fn handle(self: Arc<Self>, stream: TcpStream) {
        let service = service_fn(|request| async {
            let (status, kind, body) = match self.clone().respond(request).await {
                Ok((kind, body)) => (200, kind, body),
                Err((status, error)) => (status, "text/plain; charset=utf-8", error),
            };
            let response =
                Response::builder().status(status).header(CONTENT_TYPE, kind).header(CACHE_CONTROL, "no-store");
            response.header(CONTENT_SECURITY_POLICY, POLICY).header(X_CONTENT_TYPE_OPTIONS, "nosniff").body(body)
        });
        let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
        let _broken_off = tokio::time::timeout(REQUEST_TIME_MAX, connection).await;
    }

    /// The host shows a page of another site whose name resolves to loopback.
    fn is_own(&self, headers: &HeaderMap) -> bool {
        ["127.0.0.1", "localhost"].map(|name| format!("{name}:{}", self.port)).iter().any(|host| {
            headers.get_all(HOST).iter().eq([host])
                && headers.get_all(ORIGIN).iter().all(|origin| *origin == format!("http://{host}"))
        })
    }

    async fn respond(self: Arc<Self>, request: Request<Incoming>) -> Result<(&'static str, String), (u16, String)> {
        let (head, body) = request.into_parts();
        if !self.is_own(&head.headers) {
            return Err((403, format!("other hosts and origins are refused; open http://127.0.0.1:{}/", self.port)));
        }
        let path = head.uri.path().to_owned();
        let (kind, moves) = match head.method.as_str() {
            "GET" => ("text/html; charset=utf-8", None),
            "POST" if path.starts_with("/run") => ("application/json", Some(moves(body).await?)),
            _ => return Err((404, NOT_FOUND.into())),
        };
        let mut player = self.player.clone().lock_owned().await;
        let work = move || {
            let Some(moves) = moves else { return self.served.page(&path, &mut player) };
            let played = self.served.game(&path)?.and_then(|game| player.play(&game, &moves));
            Some(played.map(|played| serde_json::json!(played).to_string()))
        };
        match tokio::task::spawn_blocking(work).await {
            Ok(Some(Ok(body))) => Ok((kind, body)),
            Ok(Some(Err(error))) => {
                Err((400, error.help().map_or(error.to_string(), |help| format!("{error}; {help}"))))
            }
            Ok(None) => Err((404, NOT_FOUND.into())),
            Err(error) => Err((500, error.to_string())),
        }
    }
}

async fn moves(body: Incoming) -> Result<Vec<String>, (u16, String)> {
    let body = Limited::new(body, REQUEST_BYTES_MAX).collect().await.map_err(|error| (413, error.to_string()))?;
    serde_json::from_slice(&body.to_bytes()).map_err(|error| (400, format!("expected a list of moves: {error}")))
}
