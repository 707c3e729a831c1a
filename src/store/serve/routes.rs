//! Answers requests.
//!
//! | address | response |
//! |---|---|
//! | `/` | the list of the store |
//! | `/files/PATH` | a file, or the page of a directory |
//! | `/archive/PATH` | a directory as `.tar.gz` |
//! | `/live/PATH` | the live view of a trial; 204 once it has ended |

use super::cache::Cache;
use super::response::{self, Kind, Response};
use super::tail::Tail;
use super::tree::Tree;
use super::{archive, hosts};
use crate::check::report::index::live::{self, Live};
use crate::check::report::index::store::{self as list, Listing};
use crate::check::report::index::{Link, Status, campaign, files};
use crate::files::{file, lock};
use crate::store::listing::{Contents, StoredTrial, is_campaign};
use crate::store::results::index::{self, INDEX};
use elenchus_core::sorting::CollectMap;
use hyper::header::{ALLOW, CONTENT_DISPOSITION, CONTENT_LENGTH, HOST, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use std::collections::HashMap;
use std::ffi::OsString;
use std::io::{self, ErrorKind, Read};
use std::net::IpAddr;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// The most files on a page, and how deep it looks into subdirectories.
const FILES_MAX: usize = 5_000;
const DEPTH_MAX: usize = 4;

/// The state of the server.
pub struct Site {
    tree: Tree,
    hosts: Vec<String>,
    /// The trials and the campaigns.
    caches: Mutex<(Cache, Cache)>,
    tails: Mutex<HashMap<PathBuf, Tail>>,
}

impl Site {
    pub fn new(root: PathBuf, hosts: Vec<String>) -> Site {
        let caches = Mutex::new((Cache::of_trials(), Cache::of_campaigns()));
        Site { tree: Tree { root }, hosts, caches, tails: Mutex::default() }
    }

    /// Answers a request that has arrived at the address `local`. It blocks.
    pub fn answer(&self, request: &Parts, local: IpAddr) -> Response {
        let host = request.headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
        if !hosts::is_accepted(host, local, &self.hosts) {
            let why = "unknown Host header; to use this name, start `elenchus serve` with --allow-host NAME";
            return response::error(StatusCode::FORBIDDEN, why.into());
        }
        if ![Method::GET, Method::HEAD].contains(&request.method) {
            let mut response =
                response::error(StatusCode::METHOD_NOT_ALLOWED, "the store is read-only".into());
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return response;
        }
        let answered = match request.uri.path() {
            "/" => Ok(self.list(request.uri.query().unwrap_or_default())),
            live::SCRIPT_PATH => Ok(response::whole(Kind::SCRIPT, live::SCRIPT)),
            path => self.route(path),
        };
        answered.unwrap_or_else(|error| match error.kind() {
            ErrorKind::NotFound => {
                response::error(StatusCode::NOT_FOUND, "the store has no such file".into())
            }
            _ => response::error(StatusCode::FORBIDDEN, format!("cannot read this file: {error}")),
        })
    }

    fn route(&self, address: &str) -> io::Result<Response> {
        let (route, path) = address.trim_start_matches('/').split_once('/').ok_or(ErrorKind::NotFound)?;
        let path = PathBuf::from(OsString::from_vec(percent_decode_str(path).collect()));
        if let Some(campaign) = self.campaign_of(&path).filter(|_| route == "files") {
            return self.campaign(&campaign);
        }
        let path = self.tree.resolve(&path).ok_or(ErrorKind::NotFound)?;
        match (route, self.tree.root.join(&path).is_dir()) {
            ("files", true) => self.directory(&path),
            ("files", false) => self.file(&path),
            ("archive", true) => Ok(self.archive(path)),
            ("live", true) => Ok(match lock::is_running(&self.tree.root.join(&path)) {
                true => response::whole(Kind::PAGE, live::render(&self.live(&path)?)),
                false => response::error(StatusCode::NO_CONTENT, String::new()),
            }),
            _ => Err(ErrorKind::NotFound.into()),
        }
    }

    /// The list of the store.
    pub fn list(&self, query: &str) -> Response {
        let decode =
            |text: &str| percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy().into_owned();
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        let query = pairs.map(|(name, value)| (decode(name), decode(value))).collect_map();
        let (root, contents) = (&self.tree.root, Contents::of(&self.tree.root));
        let (trials, campaigns) = &mut *self.caches.lock().unwrap_or_else(PoisonError::into_inner);
        let listing = Listing {
            name: &root.file_name().unwrap_or_default().to_string_lossy(),
            campaigns: campaigns.refresh(root, &contents.campaigns),
            trials: trials.refresh(root, &contents.trials),
            errors: &contents.errors,
        };
        response::whole(Kind::PAGE, list::render(&listing, &query))
    }

    /// The resolved directory of the campaign whose index this path names.
    fn campaign_of(&self, path: &Path) -> Option<PathBuf> {
        let directory = self.tree.resolve(path.parent().filter(|_| path.ends_with(INDEX))?)?;
        (is_campaign(&self.tree.root.join(&directory)) && !self.tree.is_from_node(&directory))
            .then_some(directory)
    }

    /// Renders a campaign's index anew: the stored one may be a few trials behind, and old versions wrote none.
    fn campaign(&self, path: &Path) -> io::Result<Response> {
        let mut index = index::read(&self.tree.root.join(path)).map_err(io::Error::other)?;
        index.links =
            vec![Link::new("All runs", "/"), Link::new("Files", address("files", path)), download(path)];
        Ok(response::whole(Kind::PAGE, campaign::render(&index)))
    }

    fn directory(&self, path: &Path) -> io::Result<Response> {
        let root = &self.tree.root;
        let trial = self.tree.is_trial(path).then(|| StoredTrial::read(root, path).entry);
        let mut links = vec![Link::new("All runs", "/")];
        if let Some(parent) = path.parent().and_then(|parent| self.tree.resolve(parent)) {
            links.push(match self.campaign_of(&parent.join(INDEX)) {
                Some(_) => Link::new("Campaign", address("files", &parent.join(INDEX))),
                None => Link::new("Parent directory", address("files", &parent)),
            });
        }
        links.extend(report_link(root, path).map(|report| Link::new("Report", report.href)));
        links.push(download(path));
        let is_running = trial.as_ref().is_some_and(|trial| trial.status == Status::Running);
        let live = if is_running { Some((self.live(path)?, address("live", path))) } else { None };
        let (files, has_more) = self.files(path)?;
        let page =
            files::Directory { path: path.to_string_lossy().into(), trial, live, links, files, has_more };
        Ok(response::whole(Kind::PAGE, files::render(&page)))
    }

    /// The files below a directory, and whether there are more. Other trials and the nodes' data, which may be
    /// thousands of files, have their own pages.
    fn files(&self, directory: &Path) -> io::Result<(Vec<files::File>, bool)> {
        let (mut files, mut pending) = (Vec::new(), self.tree.entries(directory)?);
        pending.reverse();
        while let Some((path, metadata)) = pending.pop() {
            if files.len() == FILES_MAX {
                return Ok((files, true));
            }
            if !self.tree.owns(&path) {
                continue;
            }
            let name = path.strip_prefix(directory).expect("it was found there");
            let has_page = || {
                name.iter().count() == DEPTH_MAX || name.ends_with(file::DATA) || self.tree.is_trial(&path)
            };
            if metadata.is_dir()
                && !has_page()
                && let Ok(entries) = self.tree.entries(&path)
            {
                pending.extend(entries.into_iter().rev());
                continue;
            }
            let href = match metadata.file_type() {
                kind if kind.is_symlink() && self.tree.resolve(&path).is_none() => {
                    Err("link target not in the store")
                }
                kind if kind.is_file() || kind.is_dir() || kind.is_symlink() => Ok(address("files", &path)),
                _ => Err("not a regular file"),
            };
            files.push(files::File {
                path: format!("{}{}", name.display(), if metadata.is_dir() { "/" } else { "" }),
                href: href.map_err(str::to_owned),
                bytes: metadata.is_file().then_some(metadata.len()),
            });
        }
        Ok((files, false))
    }

    fn file(&self, path: &Path) -> io::Result<Response> {
        let kind = match path.extension().and_then(|extension| extension.to_str()) {
            Some("gz") => Kind::ARCHIVE,
            _ if self.tree.is_from_node(path) => Kind::TEXT,
            Some("html") if path.ends_with(Path::new(file::REPORT).join(INDEX)) => Kind::REPORT,
            Some("html") if path.ends_with(INDEX) => Kind::INDEX,
            Some("png") => Kind::PNG,
            Some("svg") => Kind::SVG,
            _ => Kind::TEXT,
        };
        let file = self.tree.open(path)?;
        // A log may grow while it is sent.
        let length = file.metadata()?.len();
        let body = response::streamed(move |out| io::copy(&mut file.take(length), out).map(drop));
        let mut response = response::new(kind, body);
        response.headers_mut().insert(CONTENT_LENGTH, length.into());
        Ok(response)
    }

    fn archive(&self, path: PathBuf) -> Response {
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
        let name = Path::new("elenchus").join(&path).to_string_lossy().replace(|c| !is_plain(c), "-");
        let name = format!("{name:.200}");
        let disposition = HeaderValue::try_from(format!("attachment; filename=\"{name}.tar.gz\""));
        let tree = self.tree.clone();
        let body = response::streamed(move |out| archive::write(&tree, &path, Path::new(&name), out));
        let mut response = response::new(Kind::ARCHIVE, body);
        response.headers_mut().insert(CONTENT_DISPOSITION, disposition.expect("the name is plain ASCII"));
        response
    }

    fn live(&self, path: &Path) -> io::Result<Live> {
        let mut tails = self.tails.lock().unwrap_or_else(PoisonError::into_inner);
        tails.retain(|trial, _| lock::is_running(&self.tree.root.join(trial)));
        match self.tree.open(&path.join(file::HISTORY)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Live::default()),
            history => tails.entry(path.into()).or_default().follow(history?),
        }
    }
}

/// The address of a path in the store.
pub fn address(route: &str, path: &Path) -> String {
    format!("/{route}/{}", index::href(path))
}

/// The link to a trial's report, if it has one.
pub fn report_link(root: &Path, trial: &Path) -> Option<Link> {
    let page = trial.join(file::REPORT).join(INDEX);
    root.join(&page).is_file().then(|| Link::new("report", address("files", &page)))
}

fn download(path: &Path) -> Link {
    Link::new("Download as .tar.gz", address("archive", path))
}
